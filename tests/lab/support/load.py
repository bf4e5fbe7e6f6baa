"""Load on the machine that runs a lab."""

import contextlib
import os
import subprocess
import sys


@contextlib.contextmanager
def busy_machine(seconds):
    """Keep every processor busy four times over."""
    program = f"import time\nend = time.time() + {seconds}\nwhile time.time() < end: pass"
    spinners = [subprocess.Popen([sys.executable, "-c", program]) for _ in range(4 * os.cpu_count())]
    try:
        yield
    finally:
        for spinner in spinners:
            spinner.kill()
            spinner.wait()
