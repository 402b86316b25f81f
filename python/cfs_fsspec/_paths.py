"""From what callers write to a path in the file system.

Invariant: no host is dropped unchecked. To one who knows s3://BUCKET/*, cfs://scratch/* looks like
a directory, but its path is /*. fsspec takes URLs apart before it has a file system, so the path
carries the host until a file system can compare it with its own servers.
"""

import re
from collections.abc import Callable
from typing import Any

from fsspec.utils import stringify_path

SCHEME = "cfs://"

# Ray removes only the scheme. A time of day has too few digits for this.
_ADDRESS = re.compile(r"[\w.,:\[\]%-]+:\d{3,5}")


class ServerPath(str):
    """A path that came from a URL. It equals the plain path."""

    server: str


class Match(str):
    """What `glob` has found for a URL. It is a plain path for each file system."""

    server: str

    def __radd__(self, before: str) -> str:
        # Hugging Face makes a URL of it in this way, which would reach the default server.
        return "".join([before, self.server if before == SCHEME else "", self])

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)


def on_server(server: str, path: str, kind: type[ServerPath | Match] = ServerPath) -> str:
    if not server:
        return path
    marked = kind(path)
    marked.server = server
    return marked


def split_server(path: Any) -> tuple[str, str]:
    """The server, which is empty if there is none, and the plain path from the root."""
    text = stringify_path(path)
    server = text.server if isinstance(text, ServerPath) else ""
    first, slash, rest = text.partition("/")
    # No URL parser: "?", "#" and "%" belong to the name.
    if text.startswith(SCHEME):
        server, _, text = text.removeprefix(SCHEME).partition("/")
    elif _ADDRESS.fullmatch(first):
        server, text = first, rest
    elif first.endswith(":") and slash and (rest.startswith("/") or first == "cfs:"):
        # pathlib makes cfs:/HOST/PATH of a URL.
        raise ValueError(f"{text!r} is no path in cfs; write /PATH or {SCHEME}HOST:PORT/PATH")
    return server, "/" + text.strip("/")


def marked_path(path: Any) -> Any:
    return [marked_path(one) for one in path] if isinstance(path, list) else on_server(*split_server(path))


class StripProtocol:
    """fsspec calls `_strip_protocol` on the class and on file systems. Only these know servers."""

    def __get__(self, fs: Any, owner: type) -> Callable[[Any], Any]:
        return marked_path if fs is None else fs._own_path
