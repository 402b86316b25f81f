"""Calls to an agent from any thread. If the agent dies, its successor gets the call again.

Before a change that must not happen twice, the agent sends a note. The repeated call carries that
note, and the agent decides what is left to do. No lock is held during a call.
"""

import errno
import os
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

from ._agent import Agent
from ._connection import NO_PAYLOAD, AgentLost, Connection, Message, error_of, no_fork

_IDLE_CONNECTIONS_MAX = 16
_LOSSES_MAX = 8
_SERVER_IS_AWAY = (errno.EHOSTUNREACH, errno.ETIMEDOUT)

_clients: "weakref.WeakValueDictionary[str, Client]" = weakref.WeakValueDictionary()


def client_for(settings: Message) -> "Client":
    """fsspec makes a file system for each thread. They share their connections."""
    with no_fork:
        return _clients.setdefault(Agent(settings).name, Client(settings))


class Client:
    def __init__(self, settings: Message) -> None:
        self._settings = settings
        self._has_connected = False
        self.begin_process()

    def begin_process(self) -> None:
        # Chosen at the first call, because a child may change its user after the fork.
        self._agent: Agent | None = None
        self._owner = os.urandom(16).hex()
        self._idle: deque[Connection] = deque(maxlen=_IDLE_CONNECTIONS_MAX)
        # An interrupted call closes its connection. This one keeps the agent and the open files.
        self._anchor: Connection | None = None

    def call(self, request: Message, payload: memoryview = NO_PAYLOAD) -> Any:
        ((result, _),) = self.stream(lambda: request, payload)
        return result

    def stream(self, rest: Callable[[], Message], payload: memoryview = NO_PAYLOAD) -> Iterator[tuple[Any, memoryview]]:
        """Yields the parts of a reply, and lends the payload of each until the next one.

        `rest` returns the request for the parts that have not arrived yet.
        """
        agent = self._agent = self._agent or Agent(self._settings)
        note, loss_count = None, 0
        while True:
            connection, request = None, rest()
            try:
                connection = self._take(agent)
                connection.send(request if note is None else {**request, "note": note}, payload)
                reply, data = connection.receive()
                while "note" in reply or "part" in reply:
                    # An intent counts from when the agent may act on it.
                    note = note if reply.get("isIntent") else reply.get("note", note)
                    # The agent fills the other half of the window while the caller reads this one.
                    connection.send({"call": "next"})
                    note = reply.get("note", note)
                    if "part" in reply:
                        yield reply["part"], data
                        loss_count = 0
                    reply, data = connection.receive()
                if "done" in reply:
                    yield reply["done"], data
                unused, connection = connection, None
                self._idle.append(unused)
                if "error" in reply:
                    raise error_of(reply["error"], request.get("path"), request.get("target"))
                return
            except AgentLost:
                self._idle.clear()
                loss_count += 1
                if loss_count == _LOSSES_MAX:
                    text = f"cfs agent ended {loss_count} times during one call; {agent.last_words()}"
                    raise OSError(errno.EIO, text) from None
                # A dying process closes its sockets one by one, so its listener may still be open.
                time.sleep(0.02 * loss_count)
            finally:
                if connection is not None:
                    connection.close()

    def _take(self, agent: Agent) -> Connection:
        try:
            return self._idle.pop()
        except IndexError:
            pass
        connection = self._connect(agent, wants_window=True)
        if self._anchor is None or self._anchor.agent_pid != connection.agent_pid:
            self._anchor = self._connect(agent, wants_window=False)
        return connection

    def _connect(self, agent: Agent, *, wants_window: bool) -> Connection:
        while True:
            connection = agent.connect()
            try:
                connection.greet({"settings": self._settings, "owner": self._owner}, wants_window=wants_window)
            except BaseException as error:
                connection.close()
                # A server that has never answered may be a typing mistake.
                if not (self._has_connected and isinstance(error, OSError) and error.errno in _SERVER_IS_AWAY):
                    raise
                time.sleep(0.5)
            else:
                self._has_connected = True
                return connection


def _after_fork() -> None:
    for client in list(_clients.values()):
        client.begin_process()


os.register_at_fork(after_in_child=_after_fork)
