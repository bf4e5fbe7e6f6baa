"""The code of earlier releases, as the history of this repository has it."""

import pathlib
import shutil
import subprocess

REPO = pathlib.Path(__file__).resolve().parents[2]
#: the release before this one, 0.16.0: a node may still have it, and a downgrade goes back to it.
PREVIOUS = "48aed272"
#: 0.13.0, the last release that setup served as single files.
LAST_UNPACKED = "16b393c2"
#: what a running minion may have in its memory at an upgrade.
IN_MEMORY = (LAST_UNPACKED, PREVIOUS)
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
