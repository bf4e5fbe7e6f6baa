"""A background thread for work that may hang, so that the caller can stop waiting for it."""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Callable
from concurrent import futures
from typing import Any


class BackgroundTask:
    """Calls a function in a daemon thread.

    Unlike the threads of a ``ThreadPoolExecutor``, this thread does not keep the process from exiting.
    """

    def __init__(self, work: Callable[[], Any]):
        self._outcome: futures.Future[Any] = futures.Future()
        # Run the thread in a copy of the caller's context, where Salt's loader keeps __opts__ and its other
        # globals.
        context = contextvars.copy_context()
        threading.Thread(target=context.run, args=(self._run, work), daemon=True).start()

    def _run(self, work: Callable[[], Any]) -> None:
        try:
            self._outcome.set_result(work())
        except BaseException as exc:
            self._outcome.set_exception(exc)

    def wait(self, seconds: float) -> bool:
        """Wait for the end of the work, and return whether it has ended."""
        return bool(futures.wait([self._outcome], seconds).done)

    def get_result(self) -> Any:
        """Wait for the work, and return what it has returned, or raise what it has raised."""
        return self._outcome.result()
