"""The calls of fsspec as calls to the agent. It caches nothing: the agent's cache is coherent."""

import errno
import io
import os
import warnings
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from datetime import datetime, timezone
from functools import partial
from glob import has_magic
from typing import Any, Literal, TypeVar

from fsspec import AbstractFileSystem
from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.implementations.local import make_path_posix
from fsspec.utils import stringify_path

from ._batches import batches_of, read_ranges
from ._changes import changes_of
from ._client import client_for
from ._connection import error_of, from_wire, to_wire
from ._copies import LocalFiles, move, plan_copies
from ._file import CfsFile, is_draft
from ._paths import SCHEME, Match, StripProtocol, on_server, split_server
from ._puts import layers, whole_file
from ._transaction import CfsTransaction
from ._walks import omit_missing, omit_unmatched

Path = str | os.PathLike[str]
Paths = Path | Sequence[Path]
Offsets = int | Sequence[int | None] | None
Info = dict[str, Any]
_Value = TypeVar("_Value")

_OWN_SERVERS_MAX = 256
# Libraries pass these to any file system.
_IGNORED_OPTIONS = {"use_listings_cache", "listings_expiry_time", "max_paths", "auto_mkdir", "asynchronous"}


class CfsFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """A cfs cluster. Paths begin at the root of the file system, or of the tenant.

    server: HOST:PORT, or several with commas. Default: the token's, CFS_SERVER, or this machine.
    token: from `cfs admin token create --client`. Default: CFS_TOKEN, or the user's certificate.
    cache_dir, cache_size: a cache on a local disk. The size is in bytes, or a text such as "500G".
    """

    protocol = "cfs"
    root_marker = "/"
    transaction_type = CfsTransaction

    def __init__(
        self,
        server: str | None = None,
        *,
        token: str | None = None,
        cache_dir: Path | None = None,
        cache_size: int | str | None = None,
        **options: Any,
    ) -> None:
        # With a mistyped `token`, the caller would get the rights of another certificate.
        if unknown := sorted(options.keys() - _IGNORED_OPTIONS):
            raise TypeError(f"cfs has no option {unknown[0]!r}; it has server, token, cache_dir and cache_size")
        super().__init__(use_listings_cache=False)
        self._server, self._has_cache = server or "", bool(cache_dir)
        self._own_servers = deque([self._server], _OWN_SERVERS_MAX)
        self._client = client_for(
            {
                "server": server or None,
                "token": (os.environ.get("CFS_TOKEN") or None) if token is None else token,
                "cacheDir": os.path.abspath(os.path.expanduser(cache_dir)) if cache_dir else None,
                "cacheSize": None if cache_size is None else str(cache_size),
            }
        )
        # Wrong settings fail here. And the agent stays while the workers of this process change.
        self._client.call({"call": "ping"})

    _strip_protocol = StripProtocol()

    def _own_path(self, path: Any) -> Any:
        """Each path of each call passes here before the agent gets it."""
        if isinstance(path, list):
            return [self._own_path(one) for one in path]
        server, plain = split_server(path)
        if server and server not in self._own_servers:
            if not self._client.call({"call": "areOwnServers", "servers": server}):
                raise ValueError(
                    f"{server!r} in {SCHEME}{server}{plain} is no server of this file system; "
                    f"for a directory, write /{server}{plain}; for another cluster, make another file system"
                )
            self._own_servers.append(server)
        # Ray makes this of a URL without a port, but a directory may have that name too.
        is_doubtful = self._server and not server and stringify_path(path).partition("/")[0] == self._server
        if is_doubtful and not self.lexists(f"/{self._server}"):
            raise ValueError(f"{plain[1:]!r} may begin with a server; add the port, or a slash before a directory")
        return plain

    @classmethod
    def _parent(cls, path: Path) -> str:
        server, plain = split_server(path)
        return on_server(server, plain.rpartition("/")[0] or "/")

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, str]:
        server = path.startswith(SCHEME) and split_server(path)[0]
        return {"server": server} if server else {}

    def unstrip_protocol(self, name: str) -> str:
        return name if name.startswith(SCHEME) else f"{SCHEME}{self._server}{self._strip_protocol(name)}"

    @property
    def _intrans(self) -> bool:
        return self._transaction is not None and bool(self._transaction.is_open)

    @_intrans.setter
    def _intrans(self, value: bool) -> None:
        """fsspec sets it at the start. Only the transaction knows it."""

    def start_transaction(self) -> Any:
        if self._intrans:
            has_files = bool(self.transaction.files)
            self.transaction.complete(commit=False)
            if has_files:
                raise RuntimeError("the last transaction was never ended, so its files are discarded")
        self.transaction.start()
        return self.transaction

    def end_transaction(self) -> None:
        self.transaction.complete()

    def _wire(self, path: Path) -> str:
        return to_wire(self._strip_protocol(path))

    def _call(self, call: str, path: Path, **fields: object) -> Any:
        return self._client.call({"call": call, "path": self._wire(path), **fields})

    def _resolve(self, path: Path) -> str:
        return from_wire(self._call("resolve", path))

    def _is_pattern(self, name: str) -> bool:
        return has_magic(name) and not self.lexists(name)

    def _expand(self, path: Paths) -> list[str]:
        """Unlike `expand_path`, it keeps the order, and takes an existing name as it is."""
        names: list[str] = []
        for name in self._strip_protocol([path] if isinstance(path, str | os.PathLike) else list(path)):
            names += (self.glob(name) or [name]) if self._is_pattern(name) else [name]
        return list(dict.fromkeys(names))

    def infos(self, paths: Sequence[Path]) -> list[Info | OSError]:
        """`info` for many paths in one batch. A path that fails has its error in its place."""
        return self._infos(paths, follows=True)

    def _infos(self, paths: Sequence[Path], *, follows: bool) -> list[Info | OSError]:
        request = {"call": "stat", "follows": follows}
        return [
            error_of(found, path) if "errno" in found else {"name": from_wire(path), **found}
            for batch in batches_of(self._strip_protocol(list(paths)))
            for path, found in zip(batch, self._client.call({**request, "paths": batch}), strict=True)
        ]

    def info(self, path: Path, **kwargs: Any) -> Info:
        return _value(self.infos([path])[0])

    def sizes(self, paths: Sequence[Path]) -> list[int]:
        return [_value(found)["size"] for found in self.infos(paths)]

    def _type(self, path: Path, *, follows: bool = True) -> str | None:
        # fsspec would also take a failure for a missing file, and a job would start from scratch.
        try:
            return str(_value(self._infos([path], follows=follows)[0])["type"])
        except (FileNotFoundError, NotADirectoryError):
            return None

    def exists(self, path: Path, **kwargs: Any) -> bool:
        return self._type(path) is not None

    def lexists(self, path: Path, **kwargs: Any) -> bool:
        return self._type(path, follows=False) is not None

    def isdir(self, path: Path) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: Path) -> bool:
        return self._type(path) == "file"

    def created(self, path: Path) -> datetime:
        return datetime.fromtimestamp(self.info(path)["created"], timezone.utc)

    def modified(self, path: Path) -> datetime:
        return datetime.fromtimestamp(self.info(path)["mtime"], timezone.utc)

    def ls(self, path: Path, detail: bool = True, drafts: bool = False, **kwargs: Any) -> list[Any]:
        """Drafts are the unfinished files of others, so it lists them only on request."""
        prefix = self._strip_protocol(path).rstrip("/")
        entries: list[Info] = []

        def from_start() -> Info:
            entries.clear()
            return {"call": "list", "path": self._wire(path)}

        try:
            for page, _ in self._client.stream(from_start):
                shown = (entry for entry in page if drafts or not is_draft(entry["name"]))
                entries += ({**entry, "name": f"{prefix}/{from_wire(entry['name'])}"} for entry in shown)
        except NotADirectoryError:
            entries = [self.info(path)]
        entries.sort(key=lambda entry: entry["name"])
        return entries if detail else [entry["name"] for entry in entries]

    def walk(
        self, path: Path, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **kwargs: Any
    ) -> Iterator[tuple[str, Any, Any]]:
        # fsspec would omit every failure, so `find` and `glob` could return half a data set.
        # It also passes only unknown options on to the directories below.
        kwargs["on_each_error"] = on_error = on_error or kwargs.get("on_each_error", omit_missing)
        yield from super().walk(path, maxdepth, topdown, on_error, **kwargs)

    def find(
        self, path: Path, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **kwargs: Any
    ) -> Any:
        found = super().find(path, maxdepth, withdirs, detail=True, **kwargs)
        server, text = split_server(path)[0], stringify_path(path)
        # Ray asks for HOST:PORT/PATH, and silently drops each name that begins otherwise.
        if server and text.startswith(server):
            found = {server + name: {**entry, "name": server + name} for name, entry in found.items()}
        return found if detail else list(found)

    def glob(self, path: Path, maxdepth: int | None = None, **kwargs: Any) -> Any:
        server, pattern = split_server(path)
        kwargs = {"on_error": omit_unmatched(pattern), "drafts": ".cfs-draft-" in pattern, **kwargs}
        found = super().glob(stringify_path(path), maxdepth, **kwargs)
        if isinstance(found, dict):
            return {on_server(server, name, Match): entry for name, entry in found.items()}
        return [on_server(server, name, Match) for name in found]

    def du(
        self, path: Path, total: bool = True, maxdepth: int | None = None, withdirs: bool = False, **kwargs: Any
    ) -> int | dict[str, int]:
        # fsspec would ask again for each name, and fail at a broken link.
        found = self.find(self._strip_protocol(path), maxdepth, withdirs, detail=True, **{"drafts": True, **kwargs})
        sizes: dict[str, int] = {name: (entry or self.info(name))["size"] for name, entry in found.items()}
        return sum(sizes.values()) if total else sizes

    def _files_in(self, path: str) -> list[str]:
        return [name for name, entry in self.find(path, detail=True).items() if entry["type"] == "file"]

    def open(self, path: Path, mode: str = "rb", *args: Any, **kwargs: Any) -> Any:
        is_deferred = self._intrans and "r" not in mode and not kwargs.get("autocommit")
        if not is_deferred:
            return super().open(path, mode, *args, **kwargs)
        # A layer for text or compression must be closed before the commit.
        file = super().open(path, mode, *args, **{**kwargs, "autocommit": False})
        self.transaction.add(file, os.fspath(path))
        return file

    def _open(self, path: Path, mode: str = "rb", *args: Any, autocommit: bool = True, **kwargs: Any) -> CfsFile:
        file = CfsFile(self, self._client, self._strip_protocol(path), mode, autocommit=autocommit)
        if not autocommit and file.writable() and self._intrans:
            self.transaction.add(file, file.path)
        return file

    def cat_file(self, path: Path, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        return _value(self.cat_ranges([path], start, end)[0])

    def cat_ranges(
        self,
        paths: Sequence[Path],
        starts: Offsets,
        ends: Offsets,
        max_gap: int | None = None,
        on_error: Literal["raise", "return"] = "return",
        **kwargs: Any,
    ) -> list[bytes | OSError]:
        if isinstance(paths, str):
            raise TypeError("cat_ranges takes a list of paths")
        firsts, lasts = (given if isinstance(given, Iterable) else [given] * len(paths) for given in (starts, ends))
        results = read_ranges(self._client, list(zip(self._strip_protocol(list(paths)), firsts, lasts, strict=True)))
        return [result if on_error == "return" else _value(result) for result in results]

    def cat(
        self,
        path: Paths,
        recursive: bool = False,
        on_error: Literal["raise", "return", "omit"] = "raise",
        **kwargs: Any,
    ) -> Any:
        """The bytes of one file, or a dict of them by path, which is read as one batch."""
        paths = self._expand(path)
        if recursive:
            paths = [name for top in paths for name in (self._files_in(top) if self.isdir(top) else [top])]
        results = read_ranges(self._client, [(name, kwargs.get("start"), kwargs.get("end")) for name in paths])
        if isinstance(path, str | os.PathLike) and paths == [self._strip_protocol(path)]:
            return _value(next(results))
        return {
            name: result if on_error == "return" else _value(result)
            for name, result in zip(paths, results, strict=True)
            if on_error != "omit" or isinstance(result, bytes)
        }

    def _put(self, path: Path, mode: str, kwargs: Info) -> AbstractContextManager[CfsFile]:
        defer = None
        if not kwargs.get("autocommit", not self._intrans):
            # Outside a transaction, the file waits for `end_transaction`, as with `open`.
            transaction = self.transaction
            defer = partial(transaction.add, path=os.fspath(path)) if self._intrans else transaction.files.append
        return whole_file(self, path, is_new=mode == "create", defer=defer)

    def pipe_file(self, path: Path, value: bytes, mode: str = "overwrite", **kwargs: Any) -> None:
        with memoryview(value) as data, self._put(path, mode, kwargs) as file, layers(file, **kwargs) as top:
            top.write(data)

    def write_text(
        self,
        path: Path,
        value: str,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
        **kwargs: Any,
    ) -> int:
        with io.TextIOWrapper(data := io.BytesIO(), encoding, errors, newline) as text:
            count = text.write(value)
            text.flush()
            self.pipe_file(path, data.getvalue(), **kwargs)
        return count

    def put_file(
        self, lpath: Path, rpath: Path, callback: Any = DEFAULT_CALLBACK, mode: str = "overwrite", **kwargs: Any
    ) -> None:
        if os.path.isdir(lpath):
            self.makedirs(rpath, exist_ok=True)
            return
        with open(lpath, "rb") as source, self._put(rpath, mode, kwargs) as file, layers(file, **kwargs) as top:
            callback.set_size(os.fstat(source.fileno()).st_size)
            while data := source.read(self.blocksize):
                top.write(data)
                callback.relative_update(len(data))

    def put(
        self,
        lpath: Paths,
        rpath: Paths,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **kwargs: Any,
    ) -> None:
        local, targets = _texts(lpath), _texts(rpath)
        self._strip_protocol(targets)
        sources = make_path_posix(local) if isinstance(local, str) else [make_path_posix(one) for one in local]
        plan = plan_copies(LocalFiles(), sources, targets, recursive, maxdepth, self.isdir)
        super().put(plan.sources, plan.targets, recursive, callback, maxdepth, **kwargs)

    def touch(self, path: Path, truncate: bool = True, **kwargs: Any) -> None:
        self.open(path, "wb" if truncate else "ab").close()
        if not truncate:
            self._call("touch", path)

    def chmod(self, path: Path, mode: int) -> None:
        self._call("chmod", path, mode=mode)

    def mkdir(self, path: Path, create_parents: bool = True, **kwargs: Any) -> None:
        self._call("mkdir", path, makesParents=bool(create_parents), mayExist=False)

    def makedirs(self, path: Path, exist_ok: bool = False) -> None:
        self._call("mkdir", path, makesParents=True, mayExist=bool(exist_ok))

    def _remove(self, paths: list[Any], kind: str) -> None:
        for batch in batches_of(self._strip_protocol(paths)):
            self._client.call({"call": "remove", "paths": batch, "kind": kind})

    def rmdir(self, path: Path) -> None:
        self._remove([path], "directory")

    def rm_file(self, path: Path) -> None:
        self._remove([path], "file")

    def rm(self, path: Paths, recursive: bool = False, maxdepth: int | None = None) -> None:
        paths = self._expand(path)
        if recursive and maxdepth is not None:
            # `find` would follow a link at the top, to files outside the tree.
            trees = (
                self.find(top, maxdepth) if self._type(top, follows=False) == "directory" else [top] for top in paths
            )
            self._remove(sorted({name for tree in trees for name in tree}), "file")
        else:
            # A pattern can match a directory and what is in it.
            self._remove(sorted(paths, reverse=True), "tree" if recursive else "file")

    def cp_file(self, path1: Path, path2: Path, **kwargs: Any) -> None:
        target = self._wire(path2)
        if self.info(path1)["type"] == "directory":
            self._call("copy", path1, target=target)
            return
        with whole_file(self, path2) as file:
            self._call("copy", path1, target=self._wire(file._stored_path))

    def copy(
        self,
        path1: Paths,
        path2: Paths,
        recursive: bool = False,
        maxdepth: int | None = None,
        on_error: str | None = None,
        **kwargs: Any,
    ) -> None:
        # A list must not fail when a part of it is copied.
        self._strip_protocol([_texts(path1), _texts(path2)])
        try:
            plan = plan_copies(self, path1, _texts(path2), recursive, maxdepth, self.isdir)
        except FileNotFoundError:
            if on_error == "ignore" and not recursive:
                return
            raise
        super().copy(plan.sources, plan.targets, recursive, on_error=on_error, **kwargs)
        # They come last, so that no file is written through one.
        for source, target in plan.links:
            self._call("copyLink", source, target=self._wire(target))

    def get(
        self,
        rpath: Paths,
        lpath: Paths,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **kwargs: Any,
    ) -> None:
        if isinstance(lpath, str | os.PathLike):
            if os.fspath(lpath).startswith(SCHEME):
                raise ValueError(f"get writes to this machine, so it cannot write {lpath!r}; use cp")
            # It makes no links: on this machine, they could lead anywhere.
            rpath, lpath, links = plan_copies(
                self, rpath, make_path_posix(os.fspath(lpath)), recursive, maxdepth, os.path.isdir
            )
            if links:
                text = f"get leaves out {len(links)} links that lead to no file, such as {links[0][0]}"
                warnings.warn(text, RuntimeWarning, stacklevel=2)
        super().get(rpath, lpath, recursive, callback, maxdepth, **kwargs)

    def mv(
        self, path1: Paths, path2: Paths, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any
    ) -> None:
        """As mv(1): moves each source, into the target if that is a directory."""
        if maxdepth is not None:
            raise ValueError("mv renames whole trees, so it takes no maxdepth")
        move(self, path1, path2)

    def clone(self, source: Path, target: Path) -> None:
        """Copies a file or a tree without copying its data. The target must not exist."""
        self._call("clone", source, target=self._wire(target))

    def warmup(self, path: Path) -> int:
        """Fills the disk cache with a file or a tree. Returns the bytes that it had to fetch."""
        if not self._has_cache:
            raise OSError(errno.EINVAL, "this file system has no disk cache; give it the option cache_dir")
        return int(self._call("warmup", path))

    def create_snapshot(self, path: Path, name: str) -> str:
        """Freezes a directory. Returns the path under which its files are now."""
        self._call("createSnapshot", path, name=name)
        return f"{self._strip_protocol(path).rstrip('/')}/.snapshots/{name}"

    def list_snapshots(self) -> list[Info]:
        """Each has `name`, `path` and `timeMs`."""
        return list(self._client.call({"call": "listSnapshots"}))

    def delete_snapshot(self, name: str) -> None:
        self._client.call({"call": "deleteSnapshot", "name": name})

    def changes(self, path: Path, since: str | datetime | None = None, follow: bool = True) -> Iterator[Info]:
        """What any client changes below a path, as `cfs watch --json` prints it.

        since: the `position` of an event, or a time. Default: the moment of this call.
        follow: wait for more events, instead of ending at the present.
        """
        return changes_of(self._client, self._wire(path), since, follow)


def _texts(paths: Paths) -> str | list[str]:
    return os.fspath(paths) if isinstance(paths, str | os.PathLike) else [os.fspath(path) for path in paths]


def _value(result: _Value | OSError) -> _Value:
    if isinstance(result, OSError):
        raise result
    return result
