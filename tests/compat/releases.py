"""The code of earlier releases, as the history of this repository has it."""

import pathlib
import subprocess

REPO = pathlib.Path(__file__).resolve().parents[2]
#: what a running minion may have in its memory: nodes have a watch since the first of them.
IN_MEMORY = (
    *("4a41133", "06d0202", "d549978", "196f9fa", "00eaaa4f"),
    *("05c8d87c", "39979bbb", "666b6ccf", "ec5bedd3", "f2c77531", "458b635c"),
    *("cd66e302", "b4405287", "5f9b8cdd", "de1d39f4"),
)
#: from this release on, no commit may take anything out of the record.
LAST = "05c8d87c"
#: the first whose files notice that a running minion has other code in its memory: to go back to it, nobody
#: restarts one.
GOES_BACK = "00eaaa4f"
#: Salt's folders, as `saltutil.sync_all` copies them.
KINDS = ("modules", "states", "beacons", "output", "runners", "utils")


def archive(release):
    """Return the tree of a release, as tar has it."""
    command = ["git", "-C", str(REPO), "archive", release, *(f"_{kind}" for kind in KINDS), "states"]
    done = subprocess.run(command, capture_output=True, check=False)
    if done.returncode:
        said = done.stderr.decode().strip()
        raise RuntimeError(f"this clone lacks release {release}: git fetch --unshallow\n{said}")
    return done.stdout


def unpack(release, folder):
    """Write the tree of a release into a folder, and return that."""
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "x", "-C", str(folder)], input=archive(release), check=True)
    return folder
