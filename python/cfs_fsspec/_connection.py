"""One connection to an agent. packages/agent/src/frame-format.ts describes its frames.

Invariant: a forked child closes every socket that it inherits. So two processes never read from
one socket, and the agent notices the end of each process.
"""

import errno
import fcntl
import json
import mmap
import os
import socket
import struct
import threading
import weakref
from contextlib import suppress
from typing import Any

VERSION = 1
PAYLOAD_BYTES_MAX = 1 << 20
HEAD_BYTES_MAX = 8 << 20
NO_PAYLOAD = memoryview(b"")

Message = dict[str, Any]

_PREFIX = struct.Struct("<III")
_INLINE = 0

# A fork waits for this lock. Its holder has descriptors that a child could not find and close.
no_fork = threading.RLock()
_connections: "weakref.WeakSet[Connection]" = weakref.WeakSet()


class AgentLost(Exception):
    """The connection has ended. The call may have taken effect."""


def to_wire(path: str) -> str:
    """Names are bytes. On the wire, each byte is one character."""
    return path if path.isascii() else path.encode("utf-8", "surrogateescape").decode("latin-1")


def from_wire(path: str) -> str:
    return path if path.isascii() else path.encode("latin-1").decode("utf-8", "surrogateescape")


def error_of(failure: Message, path: str | None = None, target: str | None = None) -> OSError:
    text = failure["message"] or os.strerror(failure["errno"])
    name = from_wire(path) if path else failure.get("path")
    if name is None:
        return OSError(failure["errno"], text)
    return OSError(failure["errno"], text, name, None, target and from_wire(target))


class Connection:
    """It carries one call at a time. Create it under `no_fork`, together with its socket."""

    def __init__(self, connected: socket.socket) -> None:
        self.agent_pid = 0
        self._socket = connected
        self._window: memoryview | None = None
        _connections.add(self)

    def greet(self, hello: Message, *, wants_window: bool) -> None:
        """If the agent cannot map the window, payloads go through the socket."""
        fd, offer = -1, None
        try:
            if wants_window and hasattr(os, "memfd_create") and hasattr(fcntl, "F_ADD_SEALS"):
                with suppress(OSError):
                    # This memory does not count against the size of /dev/shm.
                    fd = os.memfd_create("cfs-window", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
                    os.ftruncate(fd, 2 * PAYLOAD_BYTES_MAX)
                    fcntl.fcntl(fd, fcntl.F_ADD_SEALS, fcntl.F_SEAL_SHRINK)
                    window = memoryview(mmap.mmap(fd, 0))
                    window[:16] = os.urandom(16)
                    offer = {"pid": os.getpid(), "fd": fd, "nonce": window[:16].hex()}
            self.send({**hello, "call": "hello", "version": VERSION, "window": offer})
            reply, _ = self.receive()
        finally:
            if fd >= 0:
                os.close(fd)
        if "error" in reply:
            raise error_of(reply["error"])
        self.agent_pid = reply["done"]["pid"]
        if reply["done"]["hasWindow"]:
            self._window = window

    def send(self, message: Message, payload: memoryview = NO_PAYLOAD) -> None:
        assert len(payload) <= PAYLOAD_BYTES_MAX
        head = json.dumps(message).encode()
        if len(head) > HEAD_BYTES_MAX:
            raise OSError(errno.ENAMETOOLONG, f"the arguments of a call have more than {HEAD_BYTES_MAX} bytes")
        if self._socket.fileno() < 0:
            raise AgentLost
        if payload and self._window is not None:
            self._window[: len(payload)] = payload
            frame = _PREFIX.pack(len(head), len(payload), 1) + head
        else:
            frame = _PREFIX.pack(len(head), len(payload), _INLINE) + head + payload
        try:
            self._socket.sendall(frame, socket.MSG_NOSIGNAL)
        except ConnectionError:
            raise AgentLost from None

    def receive(self) -> tuple[Message, memoryview]:
        """The payload is valid until the next `receive`."""
        head_bytes, payload_bytes, place = _PREFIX.unpack(self._take(_PREFIX.size))
        message = None
        place_max = _INLINE if self._window is None else 2
        if head_bytes <= HEAD_BYTES_MAX and payload_bytes <= PAYLOAD_BYTES_MAX and place <= place_max:
            with suppress(ValueError, RecursionError):
                message = json.loads(self._take(head_bytes))
        if not isinstance(message, dict):
            raise OSError(errno.EPROTO, "cfs agent sent an invalid frame; install the wheel of your release of cfs")
        if place == _INLINE or self._window is None:
            return message, memoryview(self._take(payload_bytes))
        start = (place - 1) * PAYLOAD_BYTES_MAX
        return message, self._window[start : start + payload_bytes]

    def _take(self, size_bytes: int) -> bytes:
        taken = b""
        while len(taken) < size_bytes:
            try:
                more = self._socket.fileno() >= 0 and self._socket.recv(size_bytes - len(taken), socket.MSG_WAITALL)
            except ConnectionError:
                more = b""
            if not more:
                raise AgentLost
            taken += more
        return taken

    def close(self) -> None:
        self._socket.close()
        self._window = None

    __del__ = close


def _after_fork() -> None:
    for connection in list(_connections):
        connection.close()
    no_fork.release()


os.register_at_fork(before=no_fork.acquire, after_in_parent=no_fork.release, after_in_child=_after_fork)
