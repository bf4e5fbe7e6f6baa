"""The step that the tests of ``corosync.stage`` and ``corosync.step`` share: it adds link 2."""

import hashlib

from tests.support.fakes._corosync_world import PUBLIC, VRACK, conf, step

BOTH = conf(6, {0: VRACK, 2: PUBLIC})


def local(number=1, text=BOTH, version=6, connected=(0, 2), **more):
    return step(number, "local", text, version, connected, **more)


def digest(text):
    return hashlib.sha256(text.encode("latin-1")).hexdigest()
