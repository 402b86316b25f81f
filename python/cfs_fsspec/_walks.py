"""Which failures a walk may pass over: only those that cannot hide a file from the caller."""

import errno
import os
from collections.abc import Callable
from fnmatch import fnmatchcase
from glob import glob


def omit_missing(error: OSError) -> None:
    if not isinstance(error, FileNotFoundError | NotADirectoryError):
        raise error


def omit_unmatched(pattern: str) -> Callable[[OSError], None]:
    """fsspec also lists the directories that cannot hold a match."""
    before_any, has_any, _ = pattern.partition("**")
    parts = pattern.split("/")[: before_any.count("/") if has_any else None]

    def on_error(error: OSError) -> None:
        if all(map(fnmatchcase, str(error.filename or "").rstrip("/").split("/"), parts)):
            omit_missing(error)

    return on_error


def must_be_readable(local: str, maxdepth: int | None) -> None:
    """The walk of fsspec silently leaves out a local directory that it may not read."""
    for top in [local] if os.path.lexists(local) else glob(local, recursive=True):
        for directory, children, _ in os.walk(top, onerror=omit_missing):
            if not os.access(directory, os.X_OK, effective_ids=True):
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), directory)
            if maxdepth is not None and directory.rstrip("/").count("/") - top.rstrip("/").count("/") + 1 >= maxdepth:
                children.clear()
