"""The session of the README: recorded in the lab as it happens, and drawn from the recording.

The cluster has the README's pillar, but still its only link. The vRack is cut; the status says what to type,
and the cluster fails over.
"""

import argparse
import codecs
import fcntl
import json
import os
import pty
import re
import struct
import subprocess
import sys
import termios
import time
from pathlib import Path

from lab import base, host, picture, seed
from lab.cluster import MASTER, Lab, LabError, wait_for

DOCS = Path(__file__).resolve().parent.parent / "docs"
CAST, PICTURE = DOCS / "session.cast", DOCS / "session.svg"
COLUMNS, ROWS = 80, 24
COMMANDS = ("salt-run corosync.status", "salt-run corosync.failover")
TITLE = "The vRack is down and the cluster has no quorum; one command brings it back in seconds"
#: seconds that one command may take.
PATIENCE = 300


class Recorder:
    """Runs programs on a terminal of its own and keeps what they print, with times."""

    def __init__(self):
        self.begin = time.monotonic()
        head = {"version": 2, "width": COLUMNS, "height": ROWS, "title": TITLE}
        self.lines = [json.dumps(head)]

    def note(self, data):
        """Keep what was printed now."""
        self.lines.append(json.dumps([round(time.monotonic() - self.begin, 3), "o", data]))

    def run(self, prompt, words, command):
        """Run a program; returns its exit code.

        prompt, words
            what a person sees and types
        command
            the words of the command line that does it
        """
        self.note(f"{prompt}# {words}\r\n")
        ours, its = pty.openpty()
        fcntl.ioctl(its, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, COLUMNS, 0, 0))
        child = subprocess.Popen(command, stdin=its, stdout=its, stderr=its, start_new_session=True)
        os.close(its)
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        try:
            while True:
                try:
                    data = os.read(ours, 65536)
                except OSError:  # EIO: nobody has the other end any more
                    break
                if not data:
                    break
                self.note(decoder.decode(data))
            return child.wait(PATIENCE)
        finally:
            child.poll() is None and child.kill()
            os.close(ours)

    def text(self):
        """Return the recording as an asciicast."""
        return "\n".join(self.lines) + "\n"


def use_readme_pillar(lab: Lab) -> None:
    """Mount the README's pillar over the lab's own, which is read-only."""
    readme = (DOCS.parent / "README.md").read_text(encoding="utf-8")
    (pillar,) = re.findall(r"```yaml\n(.*?)```", readme, re.S)
    lab.exec(MASTER, ["mkdir", "/srv/readme"], check=True)
    lab.write(MASTER, "/srv/readme/corosync.sls", pillar)
    lab.write(MASTER, "/srv/readme/top.sls", lab.read(MASTER, f"{seed.PILLAR}/top.sls"))
    lab.exec(MASTER, ["mount", "--bind", "/srv/readme", seed.PILLAR], check=True)
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)


def record(lab):
    """Return the recording of the story on a lab that is not up yet."""
    host.prepare()
    base.provide(lab.suite)
    lab.up()
    use_readme_pillar(lab)
    lab.stop_switch("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 60, what="both nodes to lose quorum")
    recorder = Recorder()
    for words in COMMANDS:
        recorder.run("master", words, lab.machine(MASTER).command(words.split()))
    return recorder.text()


def main(argv=None):
    """Record the session, unless there is only to draw, and write docs/session.cast and docs/session.svg."""
    top = argparse.ArgumentParser(prog="lab/film", description=__doc__)
    top.add_argument("--draw", action="store_true", help="only draw the recording that is there anew")
    top.add_argument("--suite", choices=base.SUITES, default=base.SUITES[0])
    top.add_argument("--name", default="film", help="name of the lab")
    args = top.parse_args(argv)
    if not args.draw:
        lab = Lab(args.name, args.suite, short_names=True)
        try:
            CAST.write_text(record(lab), encoding="utf-8")
        except LabError as error:
            print(f"lab/film: {error}", file=sys.stderr)
            return 1
        finally:
            lab.down()
    PICTURE.write_text(picture.svg(CAST.read_text(encoding="utf-8"), TITLE), encoding="utf-8")
    return 0
