"""Which failures a walk may pass over: only those that cannot hide a file from the caller."""

from collections.abc import Callable
from fnmatch import fnmatchcase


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
