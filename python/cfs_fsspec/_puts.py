"""Calls that write a whole file.

Invariant: as in a bucket, a reader gets the old file or the new one, and a failure leaves the old.
"""

import errno
import os
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from fsspec.compression import compr
from fsspec.core import get_compression

from ._file import CfsFile

if TYPE_CHECKING:
    from ._file_system import CfsFileSystem, Path


@contextmanager
def whole_file(
    fs: "CfsFileSystem", path: "Path", *, is_new: bool = False, defer: Callable[[CfsFile], None] | None = None
) -> Iterator[CfsFile]:
    """The file gets its name at the end of the block. Or `defer` gives it to a transaction."""
    name = fs._strip_protocol(path)
    if is_new and fs.lexists(name):
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), name)
    try:
        file = CfsFile(fs, fs._client, name, "wb", autocommit=False, is_new=is_new)
    except PermissionError:
        if is_new or defer or not fs.isfile(name):
            raise
        # The caller may lack only the rights to the directory.
        CfsFile(fs, fs._client, name, "ab").close()
        # A filter can make an error of it, so it comes before the truncation.
        warnings.warn(
            f"you may not replace {name}, so readers can see half of this write", RuntimeWarning, stacklevel=4
        )
        with CfsFile(fs, fs._client, name, "wb") as file:
            yield file
        return
    try:
        if defer:
            defer(file)
        yield file
        (file.close if defer else file.commit)()
    except BaseException:
        file._has_failed = True
        with suppress(OSError):
            file.discard()
        raise


@contextmanager
def layers(file: CfsFile, compression: str | None = None, **kwargs: Any) -> Iterator[Any]:
    """The option `compression`, as `open` of fsspec has it."""
    if (kind := get_compression(file.path, compression)) is None:
        yield file
        return
    with compr[kind](file, mode="w") as top:
        yield top
