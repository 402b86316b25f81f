"""Many paths in few calls."""

import io
import operator
from collections.abc import Iterator, Sequence

from ._client import Client
from ._connection import Message, error_of, to_wire
from ._heap import keep_for_next

_PATHS_MAX = 4096
# JSON needs up to six bytes for each of them.
_PATH_BYTES_MAX = 1 << 20
_OFFSET_MAX = 2**53 - 1

Range = tuple[str, int | None, int | None]


def batches_of(paths: Sequence[str]) -> Iterator[list[str]]:
    batch: list[str] = []
    size_bytes = 0
    for path in map(to_wire, paths):
        if len(batch) == _PATHS_MAX or (batch and size_bytes + len(path) > _PATH_BYTES_MAX):
            yield batch
            batch, size_bytes = [], 0
        batch.append(path)
        size_bytes += len(path)
    if batch:
        yield batch


def _offset(value: int | None, default: int) -> int:
    return default if value is None else max(-_OFFSET_MAX, min(operator.index(value), _OFFSET_MAX))


def read_ranges(client: Client, ranges: Sequence[Range]) -> Iterator[bytes | OSError]:
    offsets = ((_offset(start, 0), _offset(end, _OFFSET_MAX)) for _, start, end in ranges)
    for paths in batches_of([path for path, _, _ in ranges]):
        yield from _read_batch(client, [(path, *next(offsets)) for path in paths])


def _read_batch(client: Client, ranges: Sequence[Range]) -> list[bytes | OSError]:
    results: list[bytes | OSError] = []
    begun: io.BytesIO | None = None

    def rest() -> Message:
        # The path may name another file by now, so a range that was cut off starts again.
        nonlocal begun
        begun = None
        return {"call": "cat", "ranges": ranges[len(results) :]}

    batch_bytes = 0
    for pieces, data in client.stream(rest):
        offset = 0
        batch_bytes += len(data)
        for piece in pieces:
            if isinstance(piece, dict):
                results.append(error_of(piece, ranges[len(results)][0]))
                begun = None
                continue
            view = data[offset : offset + abs(piece)]
            offset += len(view)
            if piece >= 0 and begun is None:
                results.append(bytes(view))
                continue
            begun = begun or io.BytesIO()
            begun.write(view)
            if piece >= 0:
                results.append(begun.getvalue())
                begun = None
    keep_for_next(batch_bytes)
    assert len(results) == len(ranges)
    return results
