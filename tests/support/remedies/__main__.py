"""Play the operator's situations, and list those that go wrong; a single one with its transcript."""

import argparse
import fnmatch
import logging
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "_utils"))

from pve_corosync import render

from tests.support.remedies.situations import list_situations, play


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.support.remedies", description=__doc__)
    parser.add_argument(
        "patterns", nargs="*", default=["*"], help="TASK/CLUSTER/PILLAR/HA/STATE/FIREWALL, with *"
    )
    parser.add_argument("--no-cuts", action="store_true", help="do not cut the ring after each step")
    options = parser.parse_args()
    logging.disable(logging.WARNING)  # Salt would print the nodes' warnings at the exit
    situations = []
    for pattern in options.patterns:
        situations += [row for row in list_situations() if fnmatch.fnmatch(str(row), pattern)]
    wrong = 0
    for situation in situations:
        problems, operator = play(situation, cuts_ring=not options.no_cuts)
        if len(situations) == 1:
            screen = render.format_report(operator.report) if "do" in operator.report else [operator.report]
            print(*operator.log, "", *screen, "", sep="\n")
        if problems:
            wrong += 1
            print(situation, *problems, sep="\n    ", flush=True)
    print(f"{wrong} of {len(situations)} went wrong")
    return bool(wrong)


if __name__ == "__main__":
    sys.exit(main())
