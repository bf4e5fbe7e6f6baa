"""Trying something on a copy of a ``Scenario``: a forked process, so that the original never sees it."""

import os
import shutil
import tempfile
import traceback

from tests.support.incidents.rules import BrokenRule


def try_in_copy(world, attempt):
    """Return what goes wrong in a copy of a world; "" if nothing does.

    :param attempt: acts on the world, and returns that text. The text of an exception counts, too.
    """
    with tempfile.TemporaryDirectory() as saved:
        shutil.copytree(world.cache, saved, dirs_exist_ok=True)
        reader, writer = os.pipe()
        pid = os.fork()
        if not pid:
            _report(attempt, writer)
        os.close(writer)
        with open(reader, encoding="utf-8") as pipe:
            problem = pipe.read()
        status = os.waitpid(pid, 0)[1]
        shutil.rmtree(world.cache)
        shutil.copytree(saved, world.cache)
    return problem or f"the process has ended with {status}" * bool(status)


def _report(attempt, writer):
    try:
        os.write(writer, attempt().encode())
    except BrokenRule as error:
        os.write(writer, str(error).encode())
    except BaseException:
        os.write(writer, traceback.format_exc().encode())
    finally:
        os._exit(0)
