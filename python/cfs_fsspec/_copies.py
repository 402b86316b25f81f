"""What a copy takes, and where it puts that.

The walk of fsspec is made for buckets. It takes each name with a bracket for a pattern, makes an
empty directory of a link, and silently leaves out a directory that it may not read.
"""

import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from glob import has_magic
from typing import TYPE_CHECKING, Any, NamedTuple

from fsspec.implementations.local import LocalFileSystem
from fsspec.utils import other_paths

from ._file import draft_beside

if TYPE_CHECKING:
    from ._file_system import CfsFileSystem, Info, Paths


class Copies(NamedTuple):
    sources: list[str]
    targets: list[str]
    # The links that lead to no file, each with its target.
    links: list[tuple[str, str]]


class LocalFiles:
    """What `plan_copies` asks of a file system, for the sources of `put`."""

    def _strip_protocol(self, names: list[str]) -> list[str]:
        return [LocalFileSystem._strip_protocol(name) for name in names]

    def _is_pattern(self, name: str) -> bool:
        return has_magic(name) and not os.path.lexists(name)

    def glob(self, pattern: str, maxdepth: int | None, **kwargs: Any) -> dict[str, "Info"]:
        return {name: self.info(name) for name in LocalFileSystem().glob(pattern, maxdepth)}

    def info(self, name: str) -> "Info":
        return {"name": name, "type": "directory" if stat.S_ISDIR(os.stat(name).st_mode) else "file"}

    def ls(self, name: str) -> list["Info"]:
        with os.scandir(name) as entries:
            return [
                {"name": entry.path, "type": "directory" if entry.is_dir(follow_symlinks=False) else "file"}
                for entry in entries
            ]


def _tree(fs: "CfsFileSystem | LocalFiles", top: "Info", depth: int | None) -> Iterator[tuple[str, str]]:
    waiting = [(top, 0)]
    while waiting:
        entry, level = waiting.pop()
        yield entry["name"], entry["type"]
        if entry["type"] == "directory" and level != depth:
            with suppress(FileNotFoundError):
                waiting += ((child, level + 1) for child in fs.ls(entry["name"]))


def plan_copies(
    fs: "CfsFileSystem | LocalFiles",
    source: "Paths",
    target: str | list[str],
    recursive: bool,
    maxdepth: int | None,
    isdir: Callable[[str], bool],
) -> Copies:
    """The targets follow the conventions of fsspec. `isdir` looks at their side."""
    if maxdepth is not None and maxdepth < 1:
        raise ValueError("maxdepth must be at least 1")
    is_one = isinstance(source, str | os.PathLike)
    given = [os.fspath(one) for one in ([source] if isinstance(source, str | os.PathLike) else source)]
    if not is_one and isinstance(target, list):
        return Copies(given, target, [])
    types: dict[str, str] = {}
    is_pattern = False
    for name in fs._strip_protocol(given):
        if is_pattern := fs._is_pattern(name):
            for match in fs.glob(name, maxdepth, detail=True).values():
                types.update(_tree(fs, match, (maxdepth and maxdepth - 1) if recursive else 0))
        elif is_one or recursive:
            types.update(_tree(fs, fs.info(name), maxdepth if recursive else 0))
        else:
            types[name] = "file"
    if given and not types:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), given[0])
    has_directories = not is_one or (recursive and maxdepth is None)
    names = sorted(name for name, kind in types.items() if has_directories or kind != "directory")
    if not names:
        return Copies([], [], [])
    is_into = isinstance(target, str) and (target.endswith("/") or isdir(target))
    keeps_name = len(names) == 1 if is_pattern else is_into and os.path.basename(given[0]) not in ("", "..")
    targets = dict(zip(names, other_paths(names, target, keeps_name, not is_one), strict=True))
    links = [(name, targets.pop(name)) for name in names if types[name] == "link"]
    return Copies(list(targets), list(targets.values()), links)


def move(fs: "CfsFileSystem", path1: "Paths", path2: "Paths") -> None:
    if isinstance(path2, str | os.PathLike):
        sources, target = fs._expand(path1), fs._strip_protocol(path2)
        is_one = isinstance(path1, str | os.PathLike) and sources == [fs._strip_protocol(path1)]
        if is_one and (sources == [target] or not (os.fspath(path2).endswith("/") or fs.isdir(target))):
            targets = [target]
        else:
            targets = [f"{target}/{source.rpartition('/')[2]}" for source in sources]
    else:
        sources, targets = fs._expand(path1), fs._strip_protocol(list(path2))
    if not len(sources) == len(targets) == len(set(targets)):
        raise OSError(errno.EINVAL, "each source needs a target of its own, so nothing was moved")
    for source, target in zip(sources, targets, strict=True):
        try:
            fs._call("rename", source, target=fs._wire(target))
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise
            _move_by_copy(fs, source, target)


def _state(fs: "CfsFileSystem", top: str) -> dict[str, tuple[int, int, float] | None]:
    """What shows a change of each file of a tree. Directories have None."""
    names = [top]
    if fs._type(top, follows=False) == "directory":
        names = fs.find(top, withdirs=True, drafts=True)
    return {
        name: None if found["type"] == "directory" else (found["ino"], found["size"], found["mtime"])
        for name, found in zip(names, fs._infos(names, follows=False), strict=True)
        if not isinstance(found, OSError)
    }


def _move_by_copy(fs: "CfsFileSystem", source: str, target: str) -> None:
    """No rename crosses the border of a quota. The source goes when its whole copy is durable."""
    source, target = (
        f"{fs._resolve(parent).rstrip('/')}/{name}" for parent, name in map(os.path.split, (source, target))
    )
    if f"{target}/".startswith(f"{source}/"):
        raise OSError(errno.EINVAL, "a directory cannot move into itself", source, None, target)
    draft, before = draft_beside(target), _state(fs, source)
    try:
        fs._call("copyLink" if fs._type(source, follows=False) == "link" else "clone", source, target=fs._wire(draft))
        if _state(fs, source) != before:
            raise OSError(errno.EBUSY, "another program has changed the source, so nothing was moved")
        fs._call("rename", draft, target=fs._wire(target))
    except OSError as error:
        with suppress(OSError):
            fs._remove([draft], "tree")
        raise OSError(error.errno, error.strerror, source, None, target) from None
    # Only what was copied goes. A file that is new or has changed since then stays, with an error.
    files = [name for name, state in before.items() if state is not None]
    if {name: state for name, state in _state(fs, source).items() if name in before} != before:
        raise OSError(
            errno.EBUSY, "another program has changed the source, so it stays beside its copy", source, None, target
        )
    fs._remove(files, "file")
    fs._remove(sorted(before.keys() - set(files), reverse=True), "directory")
