"""A process that loads a node's execution modules once, and forks each job from them, as a minion does."""

import json
import os
import pickle
import socket
import traceback


class JobServer:
    """The process of one node. It ends with this object.

    :param load_functions: runs in that process, and returns Salt's loader.
    """

    def __init__(self, minion, load_functions):
        self.minion = minion
        self.control, requests = socket.socketpair()
        with requests:
            _fork(self._serve, requests, load_functions)

    def start_job(self, calls):
        """Start some ``(function, arguments)``, and return a function that waits for their return events."""
        ours, theirs = socket.socketpair()
        with theirs:
            socket.send_fds(self.control, [b"."], [theirs.fileno()])
        ours.sendall(pickle.dumps(calls))

        def await_events():
            with ours, ours.makefile() as file:
                return json.load(file)

        return await_events

    def _serve(self, requests, load_functions):
        self.control.close()
        functions = load_functions()
        while descriptors := socket.recv_fds(requests, 1, 1)[1]:
            with socket.socket(fileno=descriptors[0]) as caller, caller.makefile("rb") as file:
                calls = pickle.load(file)
                for function, _arguments in calls:
                    functions.get(function)
                _fork(self._run_job, caller, functions, calls)

    def _run_job(self, caller, functions, calls):
        events = []
        for function, arguments in calls:
            try:
                event = {"return": functions[function](**arguments), "retcode": 0, "success": True}
            except Exception as error:
                text = str(error) if function in functions else f"'{function}' is not available."
                event = {"return": text, "retcode": 1, "success": False}
            events.append(event | {"id": self.minion})
        caller.sendall(json.dumps(events, default=str).encode())
        caller.shutdown(socket.SHUT_WR)


def _fork(function, *arguments):
    if os.fork():
        return
    try:
        function(*arguments)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(0)
