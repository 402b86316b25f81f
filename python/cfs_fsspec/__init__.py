"""cfs for fsspec: `cfs://HOST:9400/PATH` in pandas, pyarrow and others, without a mount."""

from ._file import CfsFile
from ._file_system import CfsFileSystem

__all__ = ["CfsFile", "CfsFileSystem"]
