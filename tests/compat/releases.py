"""The code of earlier releases, as the history of this repository has it."""

import pathlib
import shutil
import subprocess

REPO = pathlib.Path(__file__).resolve().parents[2]
#: what a running minion may have in its memory: nodes have a watch since the first of them.
IN_MEMORY = (
    *("4a41133", "06d0202", "d549978", "196f9fa", "00eaaa4f"),
    *("05c8d87c", "39979bbb", "666b6ccf", "ec5bedd3", "f2c77531", "458b635c"),
    *("cd66e302", "b4405287", "5f9b8cdd", "de1d39f4"),
    *("9af5cad5", "5c256c0a", "edbb690e", "f288ae98", "e3d8b12a"),
    *("e0095b53", "6e979758", "9ce340a1", "b0a412d9", "7ea02e5b", "d35676fc", "16b393c2"),
    *("0a10e829", "caf790a4"),
)
#: from this release on, no commit may take anything out of the record.
LAST = "05c8d87c"
#: the first whose files notice that a running minion has other code in its memory: to go back to it, nobody
#: restarts one.
GOES_BACK = "00eaaa4f"
#: Salt's folders, as `saltutil.sync_all` copies them.
KINDS = ("modules", "states", "beacons", "output", "runners", "utils")


def run_git(*arguments):
    """Return the output of a git command that reads the history."""
    advice = (
        "This test needs git and the repository's whole history. In a shallow clone, run"
        " `git fetch --unshallow`; in place of an unpacked archive, use a clone."
    )
    if not shutil.which("git"):
        raise RuntimeError(advice)
    done = subprocess.run(["git", "-C", str(REPO), *arguments], capture_output=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{advice}\n{done.stderr.decode().strip()}")
    return done.stdout


def archive(release):
    """Return the tree of a release, as tar has it."""
    return run_git("archive", release, *(f"_{kind}" for kind in KINDS), "states")


def unpack(release, folder):
    """Write the tree of a release into a folder, and return that."""
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "x", "-C", str(folder)], input=archive(release), check=True)
    return folder
