"""The common start of the scripts that time quorum on the nodes of a lab."""

#: defines ``quorate()``, which asks libquorum, and connects again after a restart of Corosync.
QUORATE = """
import ctypes as c
lib = c.CDLL("libquorum.so.5"); handle = c.c_uint64(); kind = c.c_uint32()
def quorate():
    global handle
    if not handle.value and lib.quorum_initialize(c.byref(handle), None, c.byref(kind)) != 1:
        handle = c.c_uint64(); return False
    value = c.c_int()
    if lib.quorum_getquorate(handle, c.byref(value)) != 1:
        handle = c.c_uint64(); return False
    return bool(value.value)
"""
