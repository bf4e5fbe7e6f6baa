"""Packs the package into the archive that :mod:`.setup.archive_importer` reads."""

from __future__ import annotations

import io
import zipfile
from pathlib import Path

from pve_corosync.setup import archive_importer


def pack_package(sources: dict[str, bytes]) -> dict[str, bytes]:
    """Return ``{name: content}`` of the files that are served in place of the package's sources.

    These are the archive, its importer as ``__init__.py``, and the modules in ``LOOSE``. The same sources
    always give the same bytes.
    """
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        archive.comment = bytes(archive_importer.CHECKSUM_SIZE)
        for name, data in sorted(sources.items()):
            archive.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED)
    checksum = archive_importer.compute_checksum(buffer.getvalue())
    packed = {archive_importer.ARCHIVE: buffer.getvalue()[: -len(checksum)] + checksum}
    # Processes of earlier releases notice an upgrade only if a Python file changes. So append the archive's
    # checksum to ``__init__.py``.
    packed["__init__.py"] = Path(archive_importer.__file__).read_bytes() + b"# archive %s\n" % checksum
    return packed | {name: data for name, data in sources.items() if name in archive_importer.LOOSE}
