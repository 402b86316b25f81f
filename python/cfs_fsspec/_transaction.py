"""A transaction: its files are drafts until it ends.

Invariant: however it ends, each file has its name or is removed, and later files are ordinary. The
class of fsspec stays open after a failed commit, and forgets its files when it begins again.
"""

import errno
import os
import threading
from collections import deque
from contextlib import suppress
from typing import Any

from fsspec.transaction import Transaction

from ._file import CfsFile


class CfsTransaction(Transaction):  # type: ignore[misc]
    def __init__(self, fs: Any, **kwargs: Any) -> None:
        self.fs = fs
        # The drafts, each followed by the text and compression layers above it.
        self.files: deque[Any] = deque()
        # For each level of `with`: how many files there were before it.
        self._levels: list[int] = []
        self._pid = os.getpid()
        self._lock = threading.Lock()

    @property
    def is_open(self) -> bool:
        """A forked child would never commit, so its files are ordinary."""
        return bool(self._levels) and self._pid == os.getpid()

    def __exit__(self, exc_type: Any, exc_val: Any, exc_tb: Any) -> None:
        self.complete(commit=exc_type is None)

    def start(self) -> None:
        if not self.is_open:
            # Whoever opens a file with autocommit=False outside a transaction commits it.
            self.files, self._levels = deque(), []
            self._pid, self._lock = os.getpid(), threading.Lock()
        self._levels.append(len(self.files))

    def add(self, file: Any, path: str) -> None:
        with self._lock:
            if self.is_open:
                self.files.append(file)
                return
        _discard([file])
        raise OSError(errno.ECANCELED, "another thread has ended the transaction of this file", path)

    def complete(self, commit: bool = True) -> None:
        """An inner level leaves its files to the outer one, unless it has failed."""
        if self._pid != os.getpid():
            return
        with self._lock:
            kept_count = self._levels.pop() if self._levels else 0
            if commit and self._levels:
                return
            files = [self.files.pop() for _ in range(len(self.files) - kept_count)][::-1]
        try:
            if commit:
                _commit(files)
        finally:
            _discard(files)


def _commit(files: list[Any]) -> None:
    # Layers still hold bytes. And no file gets its name if another one cannot be stored.
    for file in reversed(files):
        file.close()
    drafts = [file for file in files if isinstance(file, CfsFile)]
    for draft in drafts:
        draft.must_be_whole()
    for draft in drafts:
        draft.commit()


def _discard(files: list[Any]) -> None:
    """It leaves a committed file alone. The caller has a better error to report than these."""
    for file in reversed(files):
        with suppress(OSError, ValueError):
            (file.discard if isinstance(file, CfsFile) else file.close)()
