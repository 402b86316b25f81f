"""The files on which all processes work during a round: tables of records, and logs.

Each process makes the same plan from the seed. A plan uses only some of the ways, because one way
can hide the fault of another: a `stat` refreshes a size, and a direct write drops pages.
"""
import os
from contextlib import contextmanager
from oracle import Wrong, content, describe, first_wrong_byte
from ways import BLOCK_BYTES, FILE_BYTES_MAX, LOCKS, READS, READS_BY_KNOWN_SIZE, SIZES, is_refusal

WRITES = ["pwrite", "write-only", "splice", "aio", "map"]
# A local disk loses direct writes beside a dirty map, and asynchronous ones beside any dirty page.
DIRECT_WRITES = [["direct", "aio-direct"], ["direct", "pwrite", "splice"]]
APPENDS = ["append", "read-append", "setfl-append", "aio-append"]
READ_BYTES_MAX = 256 << 10
# More than the quota of the directory `tight` allows.
REFUSED_BYTES = 1 << 20


class SharedFile:
    def __init__(self, name, plan, run):
        self.name, self.plan, self.run = name, plan, run
        ranks = range(run.process_count)
        self.writers = sorted(plan.sample(ranks, plan.choice([1, 2, 4, 4, len(ranks)])))
        self.users = {*self.writers, *plan.sample(ranks, plan.choice([2, 4, len(ranks)]))}
        self.reads, self.sizes = self.some(READS), self.some(SIZES) if plan.random() < 0.5 else []
        self.lock = plan.choice(self.some(LOCKS))
        self.close_share = plan.choice([0, 0, 0.02, 0.5])
        self.sync_share = plan.choice([0, 0, 0.05])
        self.first_size = 0

    def some(self, ways):
        ways = [way for way in ways if way not in self.run.without] or ways[:1]
        return self.plan.sample(ways, min(len(ways), self.plan.choice([1, 2, 3, len(ways)])))

    def __str__(self):
        ways = f"writes {' '.join(self.writes)}; reads {' '.join(self.reads + self.sizes)}; lock {self.lock}"
        return f"{self.name} (writers {self.writers}; {ways}; closes {self.close_share})"

    def begin(self, process, ledger):
        self.process, self.ledger, self.file = process, ledger, process.open(self.name)
        # The largest size that a stat or a lock of this process has made sure of.
        self.known_size = 0

    def step(self):
        chance = self.process.chance
        if chance.random() < self.close_share:
            self.file.close()
        if self.sizes and chance.random() < 0.15:
            self.check_size(chance.choice(self.sizes))
        elif self.process.rank in self.writers and chance.random() < 0.6:
            self.change()
            if chance.random() < self.sync_share:
                self.process.does("fsync", self)
                os.fsync(self.file.fd())
        else:
            self.look(chance.choice(self.reads))

    def check_size(self, way):
        self.process.does(f"size by {way}", self)
        with self.ledger.guard:
            size_min = self.ledger.size_min
        size = self.known_size = self.file.size(way)
        if size < size_min:
            raise Wrong(f"the file has {size} bytes, but it had {size_min} before the call")
        self.ledger.saw_size(size)
        return size

    def read(self, way, offset, length):
        if way in READS_BY_KNOWN_SIZE and self.sizes and self.process.chance.random() < 0.5:
            self.check_size(self.process.chance.choice(self.sizes))
        self.process.does(f"read by {way}", self, f"{length} bytes at {offset}")
        with self.ledger.guard:
            size_min, write_count = self.ledger.size_min, self.ledger.write_count
        if way in READS_BY_KNOWN_SIZE:
            size_min = self.known_size
        found = self.file.read(way, offset, length, self.known_size)
        if self.ledger.write_count > write_count:
            self.process.count("read beside a write")
        if len(found) < min(length, size_min - offset):
            # Smaller sizes everywhere mean lost bytes, and not only an old view.
            sizes = [os.stat(f"{path}/{self.name}").st_size for path in self.run.paths]
            raise Wrong(f"the file ends after {len(found)} of these bytes, but it had {size_min} bytes before the call, and now has {sizes}")
        if found:
            self.ledger.saw_size(offset + len(found))
        return found

    @contextmanager
    def locked(self, cell, offset, length):
        self.process.does(f"lock by {self.lock}", self, f"{length} bytes at {offset}")
        self.known_size = self.ledger.size_min
        with self.file.locked(self.lock, offset, length):
            with self.ledger.guard:
                # The last holder may have written these bytes during the wait.
                if length and self.ledger.done[cell]:
                    self.known_size = max(self.known_size, offset + length)
                holder, self.ledger.holder[cell] = self.ledger.holder[cell], self.process.rank + 1
            try:
                if holder:
                    raise Wrong(f"process {holder - 1} has this lock too")
                yield
            finally:
                self.ledger.holder[cell] = 0


class Table(SharedFile):
    """Each record has one writer, but for every fifth: all writers update that under a lock."""

    def __init__(self, name, plan, run, is_direct=False, is_tight=False):
        super().__init__(name, plan, run)
        self.is_tight = is_tight
        self.writes = self.some(plan.choice(DIRECT_WRITES) if is_direct else WRITES)
        self.record_bytes = plan.choice([BLOCK_BYTES, 2 * BLOCK_BYTES] if is_direct else [24, 400, 1000, BLOCK_BYTES, 5000, 47_008])
        self.count = (400 << 10) // self.record_bytes if is_tight else plan.choice([20, 100] if self.record_bytes > 5000 else [20, 500])
        self.has_locks = plan.random() < 0.7
        if not is_tight and (self.writes == ["map"] or plan.random() < 0.6):
            self.first_size = self.count * self.record_bytes

    def __str__(self):
        return f"{super().__str__()}, {self.count} records of {self.record_bytes} bytes{'' if self.first_size else ', grows'}"

    def record(self, index, version):
        return content(self.record_bytes, self.name, index, version) if version or self.first_size else bytes(self.record_bytes)

    def first_content(self):
        return b"".join(self.record(index, 0) for index in range(self.first_size // self.record_bytes))

    def change(self):
        chance, step = self.process.chance, len(self.writers)
        if self.is_tight and chance.random() < 0.1:
            return self.write_too_much(chance.choice(self.writes))
        end = min(self.count, self.ledger.size_min // self.record_bytes + step + 1)
        if self.has_locks and chance.random() < 0.4:
            index = chance.randrange(0, min(end, 10), 5)
            with self.locked(index, index * self.record_bytes, self.record_bytes):
                self.judge(chance.choice(self.reads), index, 1)
                if chance.random() < 0.7:
                    self.write(index)
            return self.process.count("update under a lock")
        own = [index for index in range(self.writers.index(self.process.rank), end, step) if index % 5 or not self.has_locks]
        if own:
            self.write(own[-1] if end < self.count and chance.random() < 0.5 else chance.choice(own))

    def write(self, index):
        ledger, way, offset = self.ledger, self.process.chance.choice(self.writes), index * self.record_bytes
        end = offset + self.record_bytes
        if way == "map" and end > self.known_size and end > self.check_size("fstat"):
            way = "pwrite"
        self.process.does(f"write by {way}", self, f"record {index}")
        with ledger.guard:
            # A write that has failed stays begun, and is repeated with the same bytes.
            version = ledger.begun[index] = ledger.done[index] + 1
            ledger.size_max = max(ledger.size_max, end)
        try:
            count = self.file.write(way, offset, self.record(index, version))
        except OSError as error:
            if self.is_tight and is_refusal(error):
                return
            raise
        if count == self.record_bytes:
            with ledger.guard:
                ledger.done[index], ledger.writer[index], ledger.last_written = version, self.process.rank, index
                ledger.size_min = max(ledger.size_min, end)
                ledger.write_count += 1
        elif not self.is_tight:
            raise Wrong(f"the write has taken {count} of {self.record_bytes} bytes")

    def write_too_much(self, way):
        self.process.does("write beyond the quota", self, f"by {way}")
        with self.ledger.guard:
            self.ledger.size_max = FILE_BYTES_MAX + REFUSED_BYTES
        try:
            # A spliced write has small parts, which would use up the quota.
            self.file.write("direct" if way == "splice" else way, FILE_BYTES_MAX, content(REFUSED_BYTES))
        except OSError as error:
            if not is_refusal(error):
                raise
            self.process.count("refused write")

    def look(self, way):
        chance = self.process.chance
        index = self.ledger.last_written if chance.random() < 0.6 else chance.randrange(self.count)
        first = max(0, index - chance.choice([0, 0, 1, 3]))
        self.judge(way, first, min(self.count - first, index - first + chance.choice([1, 1, 2])))

    def judge(self, way, first, count):
        ledger, size = self.ledger, self.record_bytes
        with ledger.guard:
            done, writers = list(ledger.done[first : first + count]), list(ledger.writer[first : first + count])
        found = self.read(way, first * size, count * size)
        with ledger.guard:
            begun = list(ledger.begun[first : first + count])
        for index, low, high, writer in zip(range(first, first + count), done, begun, writers):
            part = found[(index - first) * size :][:size]
            allowed = {f"version {version}": self.record(index, version) for version in range(low, high + 1)}
            if (at := first_wrong_byte(part, allowed.values())) is not None:
                older = {f"old: version {version}": self.record(index, version) for version in range(low)}
                origin = f"version {low} is from {self.run.name_of(writer)}" if low else "no write to it was done"
                raise Wrong(f"byte {index * size + at} in record {index} is wrong; {origin}{describe(part, at, allowed, older)}")
            if low:
                self.process.judged(way, writer)

    def finish(self):
        step = READ_BYTES_MAX // self.record_bytes
        for first in range(0, self.count, step):
            self.judge("pread", first, min(step, self.count - first))


class Log(SharedFile):
    """Writers add lines, and all follow. A line begins with its writer, whose lines come in order."""

    def __init__(self, name, plan, run, is_locked=False):
        super().__init__(name, plan, run)
        self.is_locked = is_locked
        self.writes = self.some(WRITES[:-1] if is_locked else APPENDS)
        self.line_bytes_max = plan.choice([300, 300, 9000])
        self.followed, self.judged_bytes, self.next_lines = bytearray(), 0, [0] * run.process_count

    def first_content(self):
        return b""

    def line(self, writer, number):
        length = 8 + int.from_bytes(content(3, self.name, number, writer), "big") % self.line_bytes_max
        return bytes([writer + 1]) + content(length, self.name, writer, number)

    def change(self):
        if self.ledger.size_max > FILE_BYTES_MAX // 2:
            return
        if not self.is_locked:
            return self.add(self.file.append)
        with self.locked(0, 0, 0):
            end = self.check_size(self.process.chance.choice(self.sizes or ["fstat"]))
            self.add(lambda way, line: self.file.write(way, end, line))
        self.process.count("update under a lock")

    def add(self, write):
        ledger, rank, way = self.ledger, self.process.rank, self.process.chance.choice(self.writes)
        line = self.line(rank, ledger.begun[rank])
        self.process.does(f"write by {way}", self, f"line {ledger.begun[rank]}")
        with ledger.guard:
            ledger.begun[rank] += 1
            ledger.size_max += len(line)
        if (count := write(way, line)) != len(line):
            raise Wrong(f"the write has taken {count} of {len(line)} bytes")
        with ledger.guard:
            ledger.done[rank] += len(line)
            ledger.size_min = max(ledger.size_min, sum(ledger.done[: self.run.process_count]))
            ledger.write_count += 1

    def look(self, way):
        chance = self.process.chance
        back = chance.choice([0, 0, 0, 100, chance.randrange(len(self.followed) + 1)])
        self.follow(way, max(0, len(self.followed) - back))

    def follow(self, way, offset):
        found = self.read(way, offset, READ_BYTES_MAX)
        earlier = bytes(self.followed[offset : offset + len(found)])
        if (at := first_wrong_byte(found[: len(earlier)], [earlier])) is not None:
            raise Wrong(f"byte {offset + at} has changed{describe(found, at, {'an earlier read': earlier}, {})}")
        self.followed += found[len(earlier) :]
        while self.judged_bytes < len(self.followed) and self.judge_line(way):
            pass
        return len(found)

    def judge_line(self, way):
        """Returns whether the next line is whole."""
        start, writer = self.judged_bytes, self.followed[self.judged_bytes] - 1
        with self.ledger.guard:
            is_begun = writer in self.writers and self.next_lines[writer] < self.ledger.begun[writer]
        lines = {f"line {self.next_lines[rank]} of {self.run.name_of(rank)}": rank for rank in ([writer] if is_begun else self.writers)}
        allowed = {name: self.line(rank, self.next_lines[rank]) for name, rank in lines.items()}
        line = next(iter(allowed.values()))
        found = bytes(self.followed[start : start + len(line)])
        if (at := first_wrong_byte(found, [line]) if is_begun else 0) is not None:
            raise Wrong(f"byte {start + at} is wrong, in the line that begins at {start}{describe(found, at, allowed, {})}")
        if len(found) < len(line):
            return False
        self.judged_bytes += len(line)
        self.next_lines[writer] += 1
        self.process.judged(way, writer)
        return True

    def finish(self):
        offset = 0
        while count := self.follow("pread", offset):
            offset += count


def plan_files(number, plan, run):
    """The files of a round. The kinds take turns, so that a short run has them all.

    Every other file has a new directory, and so a slot that no mount has had to share yet.
    """
    kinds = [
        lambda name: Table(f"{name}.table", plan, run),
        lambda name: Log(f"{name}.log", plan, run),
        lambda name: Table(f"{name}.blocks", plan, run, is_direct=True),
        lambda name: Table(f"{name}.table", plan, run),
        lambda name: Log(f"{name}.locked-log", plan, run, is_locked=True),
        lambda name: Table(f"tight/{name}.blocks", plan, run, is_direct=True, is_tight=True),
        lambda name: Log(f"{name}.log", plan, run),
    ]
    names = [f"{number}-{place}" + "/new" * ((number + place) % 2) for place in range(3)]
    return [kinds[(3 * number + place) % len(kinds)](name) for place, name in enumerate(names)]
