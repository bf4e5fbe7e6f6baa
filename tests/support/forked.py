"""Salt's commands, each forked from one process that has imported Salt.

Imports are 0.3 of the 0.75 s of processor time of a `salt-run corosync.status`, 0.9 of 2.0 s on a slower day.

``forked.py serve SOCKET`` is that process. A program that :func:`launcher` makes stands where a command line
has its Python. It hands the rest of the line, its environment and its three streams over, and ends as the
script ends.
"""

import contextlib
import functools
import importlib.metadata
import json
import os
import runpy
import signal
import socket
import stat
import subprocess
import sys
import threading
import traceback

#: what `salt` and `salt-run` import one by one on their way.
MODULES = [
    "salt.scripts",
    "salt.cli.salt",
    "salt.cli.run",
    "salt.runner",
    "salt.minion",
    "salt.output",
    "salt.channel.client",
    "salt.channel.server",
    "salt.runners.winrepo",
    "salt.modules.cmdmod",
    "salt.modules.file",
    "salt.modules.network",
]
LAUNCHER = """#!{python} -IS
import json, os, socket, sys
with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as link:
    link.connect({path!r})
    request = {{"argv": sys.argv[1:], "cwd": os.getcwd(), "env": dict(os.environ)}}
    socket.send_fds(link, [json.dumps(request).encode()], [0, 1, 2])
    answer = link.recv(1 << 16).decode() or "forked.py: the process that kept this command has died"
    sys.exit(int(answer) if answer.isdigit() else answer)
"""


@contextlib.contextmanager
def launcher(folder):
    """Start the process for the block; gives the path of the program that takes the place of Python."""
    path, program = folder / "forked", folder / "forked-python"
    program.write_text(LAUNCHER.format(python=sys.executable, path=str(path)), encoding="utf-8")
    program.chmod(program.stat().st_mode | stat.S_IXUSR)
    server = subprocess.Popen([sys.executable, __file__, "serve", str(path)], stdout=subprocess.PIPE)
    try:
        assert server.stdout.readline(), "Salt was not imported"
        yield str(program)
    finally:
        server.kill()
        server.wait()


def serve(path):
    """Import Salt, and fork for every command that is handed over."""
    for module in MODULES:
        importlib.import_module(module)
    # Salt's loaders read the metadata of every package seven times a command; nothing is installed meanwhile
    importlib.metadata.entry_points = functools.cache(importlib.metadata.entry_points)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # nobody waits for the keepers
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(path)
        listener.listen(16)
        print("ready", flush=True)
        while True:
            link, _ = listener.accept()
            if os.fork() == 0:
                listener.close()
                answer(link)
            link.close()


def answer(link):
    """Tell the launcher the exit code of its command, or why there is none."""
    try:
        text = str(keep(link))
    except Exception:
        text = f"forked.py could not run the command:\n{traceback.format_exc()}"
    with contextlib.suppress(OSError):
        link.send(text.encode())
    os._exit(0)


def keep(link):
    """Run one command in a child, and return its exit code; it is killed when its launcher has gone."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    request, streams, _, _ = socket.recv_fds(link, 1 << 18, 3)
    pid = os.fork()
    if pid == 0:
        become(streams, **json.loads(request))
    threading.Thread(target=kill_when_closed, args=(link, pid), daemon=True).start()
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    return code if code >= 0 else 128 - code


def kill_when_closed(link, pid):
    link.recv(1)
    os.killpg(pid, signal.SIGKILL)


def become(streams, argv, cwd, env):
    """Be a fresh Python that runs this script."""
    os.setpgid(0, 0)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    sys.argv = argv
    sys.path[0] = os.path.dirname(argv[0])
    runpy.run_path(argv[0], run_name="__main__")
    os._exit(0)


if __name__ == "__main__":
    serve(sys.argv[2])
