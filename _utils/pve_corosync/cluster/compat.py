"""The signature of a layout record."""


def is_signed_on_node(by: str) -> bool:
    """Return whether a layout record was written by a run on a node, and not by a run on the master.

    :param by: The record's field ``by``. Unlike the field ``console``, it also exists in release 0.5.0.
    """
    return by.startswith("corosync.apply on ")
