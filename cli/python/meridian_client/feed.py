"""Passes events from background tasks to the program."""

import asyncio
from collections import deque
from collections.abc import Coroutine
from typing import Generic, TypeVar

Event = TypeVar("Event")


class Feed(Generic[Event]):
    """A queue that owns the tasks which fill it, and ends if one of them fails.

    Streams run in tasks so that they resume while the program is busy with something else, and
    so that cancelling a read loses nothing.
    """

    def __init__(self) -> None:
        self.ended = False
        self._error: BaseException | None = None
        self._events: deque[Event] = deque()
        self._changed = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()

    def spawn(self, work: Coroutine[object, None, None]) -> asyncio.Task[None]:
        """Runs a task until the feed ends."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._reap)
        return task

    def put(self, event: Event) -> None:
        """Appends an event."""
        self._events.append(event)
        self._changed.set()

    def end(self) -> None:
        """Cancels the tasks. Queued events can still be read."""
        self.ended = True
        self._changed.set()
        for task in self._tasks:
            task.cancel()

    async def close(self) -> None:
        """Ends the feed, and waits for its tasks."""
        self.end()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def get(self) -> Event | None:
        """Returns the next event. After the last, raises a task's error or returns `None`."""
        while not self._events and not self.ended:
            self._changed.clear()
            await self._changed.wait()

        if self._events:
            return self._events.popleft()
        if self._error:
            raise self._error
        return None

    def _reap(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()):
            self._error = self._error or error
            self.end()
