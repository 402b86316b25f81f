"""An open file. Its position lies here and each call names the file, so any agent can serve it."""

import errno
import io
import operator
import os
import re
import threading
import warnings
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from ._client import Client
from ._connection import NO_PAYLOAD, PAYLOAD_BYTES_MAX, Message, to_wire

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer, WriteableBuffer

    from ._file_system import CfsFileSystem

_READ_BUFFER_BYTES = 128 << 10
_OFFSET_MAX = 2**53 - 1

# As in packages/core/src/drafts.ts.
_DRAFT = re.compile(r"\.cfs-draft-(?:clone|discard|restore|s3|site|sync)-[0-9a-z-]{1,100}")

_files: "weakref.WeakSet[CfsFile]" = weakref.WeakSet()


def draft_beside(path: str) -> str:
    """Retention, snapshots, sites and the feed leave a draft alone. All servers know this kind."""
    return f"{path.rpartition('/')[0]}/.cfs-draft-clone-{os.urandom(12).hex()}"


def is_draft(name: str) -> bool:
    return _DRAFT.fullmatch(name) is not None


class CfsFile(io.BufferedIOBase):
    """What `CfsFileSystem.open` returns. `fsync` and `close` make its data durable."""

    # `blockcache::` of fsspec reads this, sets `cache` and `closed`, and calls `_fetch_range`.
    blocksize = 5 << 20
    cache: Any = None

    def __init__(
        self,
        fs: "CfsFileSystem",
        client: Client,
        path: str,
        mode: str,
        *,
        autocommit: bool = True,
        is_new: bool = False,
    ) -> None:
        self.fs, self.path, self.mode = fs, path, mode
        self._client = client
        self._lock = threading.RLock()
        self._file: Message = {}
        self._flags = mode.replace("b", "")
        if self._flags not in ("r", "w", "a", "x", "r+", "w+", "a+", "x+"):
            raise ValueError(f"invalid mode: {mode!r}")
        self._stored_path = path
        # Until a transaction ends: the path that its draft will get, as on the wire.
        self._replaces: str | None = None
        if not autocommit and self.writable():
            if "w" not in mode:
                raise ValueError(f"a transaction replaces whole files, so it needs the mode 'wb', not {mode!r}")
            real = fs._resolve(path)
            self._stored_path, self._replaces = draft_beside(real), to_wire(real)
        self._is_new = is_new
        self._is_inherited = False
        self._ahead, self._ahead_offset = b"", 0
        # These bytes end at the position.
        self._unsent = bytearray()
        # With this mark, a new agent checks that the writes since the last sync have arrived.
        self._unsynced: Message | None = None
        self._has_failed = False
        opened = self._call("open", flags=self._flags, replaces=self._replaces)
        self._position: int = opened["size"] if "a" in mode else 0
        self._file = opened["file"]
        _files.add(self)

    def _request(self, call: str, **fields: object) -> Message:
        path = to_wire(self._stored_path)
        return {"call": call, "path": path, "file": self._file, "unsynced": self._unsynced, **fields}

    def _call(self, call: str, payload: memoryview = NO_PAYLOAD, /, **fields: object) -> Any:
        try:
            return self._client.call(self._request(call, **fields), payload)
        except OSError as error:
            if self._replaces is None or error.filename != self._stored_path:
                raise
            # The caller does not know the name of the draft.
            raise OSError(error.errno, error.strerror, self.path) from None

    def _check(self, *, reads: bool = False, writes: bool = False) -> None:
        if self.closed:
            raise ValueError("I/O operation on closed file")
        if (reads and not self.readable()) or (writes and not self.writable()):
            raise io.UnsupportedOperation(f"the file is open with the mode {self.mode!r}")
        if writes and self._is_inherited:
            raise OSError(errno.EBADF, "the parent process writes this file; open it again after the fork", self.path)

    def readable(self) -> bool:
        return "r" in self._flags or "+" in self._flags

    def writable(self) -> bool:
        return self._flags != "r"

    def seekable(self) -> bool:
        return True

    @property
    def closed(self) -> bool:
        return super().closed

    @closed.setter
    def closed(self, value: bool) -> None:
        """`blockcache::` sets it after `close`."""

    @property
    def size(self) -> int:
        """The size that the file has now."""
        self.flush()
        return int(self._call("size"))

    def tell(self) -> int:
        self._check()
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        with self._lock:
            self.flush()
            base = self.size if whence == os.SEEK_END else self._position if whence == os.SEEK_CUR else 0
            position = base + operator.index(offset)
            if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END) or not 0 <= position <= _OFFSET_MAX:
                raise OSError(errno.EINVAL, f"cannot seek to {offset} with whence {whence}", self.path)
            self._position = position
            return position

    def _fetch(self, offset: int, size: int) -> Iterator[memoryview]:
        if self.cache is None:
            yield from self._fetch_uncached(offset, size)
            return
        data = self.cache._fetch(offset, min(offset + size, self.cache.size))
        # fsspec counts a block behind the end, and would take a file with one hole for complete.
        getattr(self.cache, "blocks", set()).discard(-(-self.cache.size // self.blocksize))
        yield memoryview(data)

    def _fetch_range(self, start: int, end: int) -> bytes:
        return b"".join(map(bytes, self._fetch_uncached(start, end - start))) if end > start else b""

    def _fetch_uncached(self, offset: int, size: int) -> Iterator[memoryview]:
        request = self._request("read", start=offset, end=min(offset + size, _OFFSET_MAX))
        for _, data in self._client.stream(lambda: request):
            request["start"] += len(data)
            yield data

    def _fill(self) -> int:
        """Returns the index of the position in the read buffer."""
        if not 0 <= self._position - self._ahead_offset < len(self._ahead):
            fetched = b"".join(map(bytes, self._fetch(self._position, _READ_BUFFER_BYTES)))
            self._ahead, self._ahead_offset = fetched, self._position
        return self._position - self._ahead_offset

    def _pieces(self, size: int | None, *, is_line: bool = False) -> Iterator[bytes | memoryview]:
        self._check(reads=True)
        self._send_unsent()
        left = _OFFSET_MAX if size is None or size < 0 else operator.index(size)
        if left >= _READ_BUFFER_BYTES and not is_line:
            self._ahead = b""
            for data in self._fetch(self._position, left):
                self._position += len(data)
                yield data
            return
        while left > 0:
            start = self._fill()
            line_end = self._ahead.find(b"\n", start, start + left) + 1 if is_line else 0
            piece = self._ahead[start : line_end or start + left]
            self._position += len(piece)
            left = 0 if line_end or not piece else left - len(piece)
            yield piece

    def read(self, size: int | None = -1, /) -> bytes:
        with self._lock:
            # Its value needs no second copy.
            gathered = io.BytesIO()
            gathered.writelines(self._pieces(size))
            return gathered.getvalue()

    def read1(self, size: int = -1, /) -> bytes:
        return self.read(_READ_BUFFER_BYTES if size < 0 else size)

    def readline(self, size: int | None = -1, /) -> bytes:
        with self._lock:
            return b"".join(self._pieces(size, is_line=True))

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        with self._lock, _bytes_of(buffer) as target:
            count = 0
            for piece in self._pieces(len(target)):
                target[count : count + len(piece)] = piece
                count += len(piece)
            return count

    def write(self, buffer: "ReadableBuffer", /) -> int:
        with self._lock, _bytes_of(buffer) as data:
            self._check(writes=True)
            self._ahead = b""
            # A small write is never split, so the records of several appenders stay whole.
            is_large = len(data) >= PAYLOAD_BYTES_MAX // 2
            if is_large or len(self._unsent) + len(data) > PAYLOAD_BYTES_MAX:
                self._send_unsent()
            if is_large:
                self._send(data, self._position)
            else:
                self._unsent += data
                self._position += len(data)
            return len(data)

    @contextmanager
    def _noting_errors(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._has_failed = True
            raise

    def _send(self, data: memoryview, offset: int) -> None:
        with self._noting_errors():
            for start in range(0, len(data), PAYLOAD_BYTES_MAX):
                mark = self._call("write", data[start : start + PAYLOAD_BYTES_MAX], start=offset + start)
                self._unsynced, self._position = mark, mark["end"]
                if mark.get("isGuessed"):
                    text = f"cfs agent restarted during an append to {self.path}, which has these bytes once"
                    warnings.warn(
                        f"{text}; if another program has appended the same, they are missing",
                        RuntimeWarning,
                        stacklevel=2,
                    )

    def _send_unsent(self) -> None:
        if self._unsent:
            # After an interrupt the bytes may have arrived, so they are never sent again.
            data, self._unsent = self._unsent, bytearray()
            self._send(memoryview(data), self._position - len(data))

    def truncate(self, size: int | None = None, /) -> int:
        with self._lock:
            self._check(writes=True)
            self.fsync()
            self._ahead = b""
            size = self._position if size is None else operator.index(size)
            self._call("truncate", size=size)
            return size

    def flush(self) -> None:
        """Hands buffered writes to the agent. Then all other clients see them."""
        with self._lock:
            self._check()
            if self._file:
                self._send_unsent()

    def fsync(self) -> None:
        """Returns when all writes are durable on the servers."""
        with self._lock:
            self.flush()
            with self._noting_errors():
                self._call("sync")
            self._unsynced = None

    def close(self) -> None:
        with self._lock:
            if self.closed:
                return
            try:
                super().close()
            finally:
                self._ahead = b""
                if self._file:
                    with self._noting_errors():
                        self._call("close", syncs=self.writable() and not self._is_inherited)

    def __exit__(self, exc_type: Any, exc_val: Any, exc_tb: Any) -> None:
        # The caller may catch the exception, and then commit half a file.
        self._has_failed |= exc_type is not None and self._replaces is not None
        self.close()

    def must_be_whole(self) -> None:
        if self._has_failed:
            raise OSError(errno.EIO, "a write has failed, so the old file stays", self.path)

    def commit(self) -> None:
        """Ends a transaction: the file gets its name."""
        self.close()
        self.must_be_whole()
        if self._replaces is not None:
            self._call("renameToNew" if self._is_new else "rename", target=self._replaces)
            self._stored_path, self._replaces = self.path, None

    def discard(self) -> None:
        """Ends a transaction: the file is deleted."""
        try:
            self.close()
        finally:
            if self._replaces is not None:
                self.fs.rm_file(self._stored_path)
                self._stored_path, self._replaces = self.path, None

    def __reduce__(self) -> tuple[Any, ...]:
        if self.writable():
            raise TypeError("cannot pickle a file that is open for writing")
        return _reopen, (self.fs, self.path, self.tell())


def _bytes_of(buffer: "ReadableBuffer") -> memoryview:
    view = memoryview(buffer)
    # An array without elements cannot be cast.
    return view.cast("B") if view.nbytes else memoryview(bytearray())


def _reopen(fs: "CfsFileSystem", path: str, position: int) -> CfsFile:
    file = fs._open(path)
    file.seek(position)
    return file


def _after_fork() -> None:
    for file in list(_files):
        # Another thread may have held the lock. The buffered writes belong to the parent.
        file._lock, file._is_inherited = threading.RLock(), True
        file._ahead, file._unsent, file._unsynced = b"", bytearray(), None


os.register_at_fork(after_in_child=_after_fork)
