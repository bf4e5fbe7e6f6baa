"""Processes as files of a ``/proc`` below a test's folder (proc(5))."""

import os


def add_process(root, pid, argv, *, parent=1, started=1000, uid=None, is_in_container=False):
    """Write the files of a process.

    :param uid: its real user; by default the test's own, who stands for root.
    """
    name = os.path.basename(argv[0])[:15]
    real = os.getuid() if uid is None else uid
    pids = f"{pid}\t12" if is_in_container else pid
    texts = {
        "cmdline": "\0".join([*argv, ""]),
        "stat": f"{pid} ({name}) S {parent} {'0 ' * 17}{started} 0 0\n",
        "status": f"Name:\t{name}\nUid:\t{real}\t0\t0\t0\nNSpid:\t{pids}\n",
    }
    folder = root / f"proc/{pid}"
    folder.mkdir(parents=True, exist_ok=True)
    for file, text in texts.items():
        (folder / file).write_text(text)
