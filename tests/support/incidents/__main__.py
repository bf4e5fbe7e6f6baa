"""Replay a sequence or a seed with its screens, or play a range of seeds and shrink those that go wrong."""

import argparse
import collections
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "_utils"))

from tests.support.incidents.drawing import draw_sequence
from tests.support.incidents.player import play, shrink
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.transcript import Transcript


def replay(sequence, with_screens):
    transcript = Transcript(with_screens)
    broken = play(sequence, transcript.log)
    print(sequence, transcript, f"BROKEN {broken}" if broken else "all rules hold", sep="\n")
    return bool(broken)


def survey(seeds, shrinks):
    counts = collections.Counter()
    for seed in seeds:
        sequence = draw_sequence(seed)
        if broken := play(sequence):
            counts[broken.rule] += 1
            sequence, broken = shrink(sequence, broken) if shrinks else (sequence, broken)
            print(f"{seed} '{sequence}'\n    {broken}", flush=True)
    print(f"{counts.total()} of {len(seeds)} went wrong", dict(counts))
    return bool(counts)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.support.incidents", description=__doc__)
    parser.add_argument("what", nargs="+", help="a sequence, a seed, or seeds as FIRST-LAST")
    parser.add_argument("--screens", action="store_true", help="show the whole screen of each command")
    parser.add_argument(
        "--no-shrink", action="store_true", help="list the seeds' sequences as they were drawn"
    )
    options = parser.parse_args()
    went_wrong = False
    for what in options.what:
        first, _, last = what.partition("-")
        if first.isdigit() and last:
            went_wrong |= survey(range(int(first), int(last) + 1), not options.no_shrink)
        else:
            sequence = draw_sequence(int(what)) if what.isdigit() else Sequence.parse(what)
            went_wrong |= replay(sequence, options.screens)
    return went_wrong


if __name__ == "__main__":
    sys.exit(main())
