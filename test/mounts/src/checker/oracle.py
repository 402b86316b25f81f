"""What a read may return.

A writer notes in shared memory that a write has begun, and later that it is done. A reader looks at
what is done before its call, and at what has begun after it. Each byte must come from a write
between the two. That holds on a local disk too, where a read can see a part of a write.
"""
import mmap, multiprocessing, random, zlib

FORKS = multiprocessing.get_context("fork")
# No written byte is zero, so a hole never passes for data.
POOL = random.Random(0).randbytes(3 << 20).replace(b"\0", b"\1")


class Wrong(Exception):
    """The file system has given a result that no local disk gives."""


def content(length, *name):
    """The bytes of the write with this name. They differ by place, so a misplaced byte shows."""
    start = zlib.crc32(repr(name).encode()) % (1 << 20)
    return POOL[start : start + length]


def shared_numbers(count):
    return memoryview(mmap.mmap(-1, 8 * count)).cast("q")


def first_wrong_byte(found, allowed):
    """The index of the first byte that none of `allowed` has at that place, or None."""
    if any(one.startswith(found) for one in allowed):
        return None
    return next((at for at, byte in enumerate(found) if all(one[at] != byte for one in allowed)), None)


def describe(found, at, allowed, others):
    """`allowed` and `others` map the names of writes to their bytes."""
    part = found[at : at + 12]
    origin = next((name for name, one in others.items() if one[at : at + len(part)] == part), "no write to this place")
    lines = [f"read     {part.hex(' ')}  ({'zeros' if part[0] == 0 else origin})"]
    lines += [f"allowed  {one[at : at + 12].hex(' ')}  ({name})" for name, one in list(allowed.items())[:4]]
    return "".join(f"\n    {line}" for line in lines)


class Ledger:
    """What the processes know together about one file. It is made before they fork."""

    CELLS = 512

    def __init__(self):
        self.guard = FORKS.Lock()
        self.begun, self.done, self.writer, self.holder = (shared_numbers(self.CELLS) for _ in range(4))
        self.facts = shared_numbers(5)

    def _fact(index):
        return property(lambda self: self.facts[index], lambda self, value: self.facts.__setitem__(index, value))

    # The file has at least the size that a call has shown, and at most that of all begun writes.
    size_min, size_max, last_written, write_count, is_spoiled = map(_fact, range(5))

    def clear(self, size):
        for numbers in self.begun, self.done, self.writer, self.holder, self.facts:
            numbers[:] = shared_numbers(len(numbers))
        self.size_min = self.size_max = size

    def saw_size(self, size):
        with self.guard:
            if size > self.size_max:
                raise Wrong(f"the file has {size} bytes, but no write goes beyond {self.size_max}")
            self.size_min = max(self.size_min, size)
