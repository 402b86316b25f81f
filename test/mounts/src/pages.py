"""pages.py CASE HERE THERE ROUNDS: the page cache and the size in the kernel never show wrong bytes. HERE and THERE are one new directory in two mounts."""
import contextlib
import ctypes
import errno
import fcntl
import itertools
import mmap
import multiprocessing
import multiprocessing.connection
import os
import platform
import random
import re
import shutil
import signal
import sqlite3
import struct
import sys
import threading
import time

case, here, there, rounds = *sys.argv[1:4], int(sys.argv[4])
os.makedirs(here, exist_ok=True)
page = mmap.PAGESIZE
forks = multiprocessing.get_context("fork")


def expect(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what}: {str(found)[:80]}, not {str(wanted)[:80]}")


def content(path):
    with open(path, "rb") as file:
        return file.read()


def put(path, data):
    with open(path, "wb") as file:
        file.write(data)


def turns():
    """A busy machine makes fewer turns, but finds more in each."""
    end = time.monotonic() + 30
    return itertools.takewhile(lambda _: time.monotonic() < end, range(rounds))


def run_all(*jobs):
    """Each job is a function and its arguments. The first failure ends the others."""
    running = {}
    for work, *arguments in jobs:
        process = forks.Process(target=work, args=arguments, daemon=True)
        process.start()
        running[process.sentinel] = process
    while running:
        for sentinel in multiprocessing.connection.wait(list(running)):
            process = running.pop(sentinel)
            process.join()
            expect("the exit code of a job", process.exitcode, 0)


def locked():
    """Two mounts count under a lock at the end of a file, while each writes parts of earlier pages."""
    at = 2000 * page
    put(f"{here}/table", bytes(at + page))
    files = [os.open(f"{mount}/table", os.O_RDWR) for mount in [here, there]]
    count, ended = forks.RawValue("q", 0), forks.RawArray("b", 2)

    def add(rank):
        for _ in turns():
            fcntl.lockf(files[rank], fcntl.LOCK_EX, 8, at)
            expect("the counter", os.pread(files[rank], 8, at), struct.pack("q", count.value))
            if random.random() < 0.5:
                count.value += 1
                os.pwrite(files[rank], struct.pack("q", count.value), at)
            fcntl.lockf(files[rank], fcntl.LOCK_UN, 8, at)
        ended[rank] = 1

    def disturb(rank):
        while not all(ended):
            os.pread(files[rank], 8, at + 100)
            os.pwrite(files[rank], b"x" * 9, random.randrange(at - 9))

    run_all(*[(work, rank) for work in [add, disturb] for rank in range(2)])


def together():
    """Programs open a file at the same moment, after another mount has rewritten it."""
    size, barrier = 2 << 20, forks.Barrier(4)
    for name in range(rounds):
        put(f"{there}/{name}", b"o" * size)
        content(f"{here}/{name}")
    for name in range(rounds):
        put(f"{there}/{name}", b"n" * size)
    # A mount that has just lost a lease opens the file for direct access.
    while is_direct(f"{here}/probe", f"{there}/probe"):
        time.sleep(0.1)

    def read():
        for name in range(rounds):
            barrier.wait()
            file = os.open(f"{here}/{name}", os.O_RDONLY)
            expect(f"the end of file {name}", os.pread(file, 4, size - 4), b"nnnn")

    run_all(*[(read,)] * 4)


def is_direct(path, other):
    if not os.path.exists(path):
        put(path, b"a")
        put(other, b"b")
    file = os.open(path, os.O_RDONLY)
    try:
        os.pread(file, 1, 0)
        with mmap.mmap(file, 1, access=mmap.ACCESS_COPY) as mapped:
            resident = ctypes.c_ubyte()
            start = ctypes.c_char.from_buffer(mapped)
            ctypes.CDLL(None).mincore(ctypes.byref(start), 1, ctypes.byref(resident))
            del start
        return resident.value & 1 == 0
    finally:
        os.close(file)


def failed():
    """The directory has a quota of 8 MiB. After a failed direct write the kernel sends a truncate to the size that it knows."""
    libc = ctypes.CDLL(None, use_errno=True)
    for name in ["quota", "address"]:
        file = os.open(f"{here}/{name}", os.O_CREAT | os.O_WRONLY | os.O_DIRECT)
        os.pwrite(file, mmap.mmap(-1, page), 0)
        part = os.urandom(7680 << 10 if name == "quota" else page)
        with open(f"{there}/{name}", "r+b", 0) as other:
            other.write(part + b"end")
            os.fsync(other.fileno())
        memory = mmap.mmap(-1, 1 << 20)
        address = ctypes.addressof(ctypes.c_char.from_buffer(memory)) if name == "quota" else page
        result = libc.pwrite(file, ctypes.c_void_p(address), ctypes.c_size_t(1 << 20), ctypes.c_long(8 << 20))
        expect("the write", (result, ctypes.get_errno()), (-1, errno.EDQUOT if name == "quota" else errno.EFAULT))
        expect(f"the size after a bad {name}", len(content(f"{there}/{name}")), len(part) + 3)
        os.ftruncate(file, page)
        expect("the size after the program's own truncate", os.stat(f"{there}/{name}").st_size, page)


def follow(mounts, flags):
    """Readers follow a log as tail does. No line has a zero, and a line keeps its place."""
    put(f"{here}/log", b"")
    readers = [os.open(f"{here}/log", os.O_RDONLY) for _ in range(2)]
    writers = [os.open(f"{mount}/log", flags) for mount in mounts]
    ended = forks.RawArray("b", 2)

    def write(rank):
        fcntl.fcntl(writers[rank], fcntl.F_SETFL, os.O_APPEND)
        for number in turns():
            os.write(writers[rank], b"%d %d %s\n" % (rank, number, b"x" * random.randrange(300)))
            time.sleep(random.random() * 0.01)
        ended[rank] = 1

    def read(file):
        seen, was_last = b"", False
        while not was_last:
            was_last = all(ended)
            time.sleep(0.001)
            os.fstat(file)
            while part := os.read(file, 8192):
                seen += part
        right = content(f"{there}/log")
        expect("the torn lines", [line for line in right.splitlines() if not re.fullmatch(rb"[01] \d+ x*", line)], [])
        expect("the zeros", seen.count(0), 0)
        same = len(os.path.commonprefix([seen, right]))
        expect(f"the log from byte {same} on", seen[same:], right[same:])

    run_all(*[(write, rank) for rank in range(2)], *[(read, file) for file in readers])


def slow_zeros(seconds):
    """A page whose first reader waits so long, by userfaultfd(2)."""
    faults = ctypes.CDLL(None).syscall({"x86_64": 323, "aarch64": 282}[platform.machine()], 0)
    memory = mmap.mmap(-1, page, mmap.MAP_PRIVATE)
    fcntl.ioctl(faults, 0xC018AA3F, struct.pack("3Q", 0xAA, 0, 0))  # UFFDIO_API
    fcntl.ioctl(faults, 0xC020AA00, struct.pack("4Q", ctypes.addressof(ctypes.c_char.from_buffer(memory)), page, 1, 0))  # UFFDIO_REGISTER
    threading.Timer(seconds, os.close, [faults]).start()
    return memoryview(memory)


def first_append():
    """The first append of a descriptor has chosen its offset, waits for the lease, and then stalls."""
    for turn in turns():
        put(f"{here}/log{turn}", b"a" * 10)
        file = os.open(f"{here}/log{turn}", os.O_RDWR)
        fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
        os.fstat(file)
        other = os.open(f"{there}/log{turn}", os.O_WRONLY | os.O_APPEND)
        os.write(other, b"b" * 10)
        writer = threading.Thread(target=os.write, args=(file, slow_zeros(1)[:5]))
        writer.start()
        time.sleep(0.3)
        os.fstat(file)
        memory = mmap.mmap(file, 20, prot=mmap.PROT_READ)
        while writer.is_alive():
            expect("the log during the append", memory[:], b"a" * 10 + b"b" * 10)
        expect("the log", content(f"{there}/log{turn}"), b"a" * 10 + b"b" * 10 + bytes(5))


def read_async(file, length, offset):
    """One read by Linux AIO."""
    setup, destroy, submit, get = {"x86_64": (206, 207, 209, 208), "aarch64": (0, 1, 2, 4)}[platform.machine()]
    call, memory, context = ctypes.CDLL(None).syscall, mmap.mmap(-1, length), ctypes.c_ulong()
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    control = ctypes.create_string_buffer(struct.pack("QIIHhIQQqQII", 0, 0, 0, 0, 0, file, address, length, offset, 0, 0, 0))
    event = (ctypes.c_long * 4)()
    call(setup, 1, ctypes.byref(context))
    call(submit, context, ctypes.c_long(1), ctypes.byref(ctypes.c_void_p(ctypes.addressof(control))))
    call(get, context, ctypes.c_long(1), ctypes.c_long(1), event, None)
    call(destroy, context)
    return memory[: max(0, event[2])]


def aio_exec():
    """A program submits writes and becomes another one. That waits for the mount, and locks its files in /proc."""
    setup, submit = {"x86_64": (206, 209), "aarch64": (0, 2)}[platform.machine()]

    def work():
        call, memory, context = ctypes.CDLL(None).syscall, mmap.mmap(-1, page), ctypes.c_ulong()
        file, address = os.open(f"{here}/file", os.O_WRONLY | os.O_DIRECT), ctypes.addressof(ctypes.c_char.from_buffer(memory))
        controls = [ctypes.create_string_buffer(struct.pack("QIIHhIQQqQII", 0, 0, 0, 1, 0, file, address, page, at * page, 0, 0, 0)) for at in range(64)]
        call(setup, 64, ctypes.byref(context))
        expect("the submitted writes", call(submit, context, ctypes.c_long(64), (ctypes.c_void_p * 64)(*map(ctypes.addressof, controls))), 64)
        os.execvp("true", ["true"])

    for _ in turns():
        put(f"{there}/file", b"x" * 65 * page)
        run_all((work,))
        expect("the last page", content(f"{there}/file")[64 * page :], b"x" * page)


def ends():
    """These calls end at the size in the kernel, and do not ask. A mount that writes too learns it at a stat or a lock."""
    copy = os.memfd_create("copy")
    ways = {
        "sendfile": lambda file, at: os.pread(copy, os.sendfile(copy, file, at, page), os.lseek(copy, 0, os.SEEK_SET)),
        "AIO": lambda file, at: read_async(file, page, at),
    }
    for way, read in ways.items():
        for ask in [None, os.fstat, lambda file: fcntl.flock(file, fcntl.LOCK_SH)]:
            name = f"{way}-{ask and ask.__name__}"
            writer = os.open(f"{there}/{name}", os.O_CREAT | os.O_WRONLY)
            file = os.open(f"{here}/{name}", (os.O_RDONLY if ask is None else os.O_RDWR) | (os.O_DIRECT if way == "AIO" else 0))
            if ask is not None:
                os.pwrite(file, mmap.mmap(-1, page), 0)
            for number in range(1, rounds + 1):
                os.pwrite(writer, bytes([number]) * page, number * page)
                os.fsync(writer)
                if ask is not None:
                    ask(file)
                expect(f"record {number} of {name}", read(file, number * page), bytes([number]) * page)


def gap():
    """The last page holds bytes behind the kernel's size, and a call of this mount extends the file beyond them."""
    ways = {
        "write": lambda file: os.pwrite(file, b"c", 3 * page),
        "near write": lambda file: os.pwrite(file, b"c", 300),
        "fallocate": lambda file: os.posix_fallocate(file, 2 * page, page),
        "truncate": lambda file: os.ftruncate(file, 3 * page),
    }
    for way, extend in ways.items():
        file = os.open(f"{here}/{way}", os.O_CREAT | os.O_RDWR)
        os.pwrite(file, b"a" * 100, 0)
        ways[way] = file, extend
    for way, (file, extend) in ways.items():
        os.pwrite(os.open(f"{there}/{way}", os.O_WRONLY), b"b" * 100, 100)
        os.pwrite(file, b"a", 0)
        os.sendfile(os.memfd_create("copy"), file, 0, page)
        extend(file)
        expect(f"the bytes of the other mount after a {way}", os.pread(file, 10, 150), b"b" * 10)


def gaps():
    """Two programs on each mount write records in turns, and so mostly behind the end that their kernel knows."""
    size, count = 24, 500
    for name in turns():
        put(f"{here}/{name}", b"")
        files = [os.open(f"{mount}/{name}", os.O_RDWR) for mount in [here, there]]
        done = forks.RawArray("i", 4)

        def write(rank):
            for index in range(rank, count, 4):
                while index > 4 * min(done) + 12:
                    time.sleep(0.0005)
                os.pwrite(files[rank % 2], b"x" * size, index * size)
                done[rank] += 1

        def read(rank):
            copy = os.memfd_create("copy")
            while (end := 4 * min(done)) < count:
                first = max(0, end - 16)
                if rank > 1:
                    found = os.pread(files[rank % 2], 16 * size, first * size)
                else:
                    os.lseek(copy, 0, os.SEEK_SET)
                    found = os.pread(copy, os.sendfile(copy, files[rank], first * size, 16 * size), 0)
                expect(f"a zero before record {end}", 0 in found[: (end - first) * size], False)
                time.sleep(0.0002)

        run_all(*[(work, rank) for work in [write, read] for rank in range(4)])


def flagged():
    """Only the flags of the call say that it appends. The kernel does not pass them on."""
    files, wanted = [os.open(f"{mount}/log", os.O_CREAT | os.O_RDWR) for mount in [here, there]], b""
    for number in range(rounds):
        line = b"%d\n" % number * 300
        os.pwritev(files[number % 2], [line], 0, os.RWF_APPEND)
        wanted += line
    for file in files:
        expect("the log", os.pread(file, len(wanted) + 1, 0), wanted)


def rows():
    """Two mounts store every other byte of the same pages through maps."""
    size = 5 * page + 100
    for turn in range(rounds):
        put(f"{here}/{turn}", bytes(size))
        maps = [mmap.mmap(os.open(f"{mount}/{turn}", os.O_RDWR), size) for mount in [here, there]]
        for mapped in maps:
            expect("the new map", mapped[:], bytes(size))
        for rank, mapped in enumerate(maps):
            mapped[rank::2] = bytes([rank + 1]) * (size // 2)
        run_all(*[(mapped.flush,) for mapped in maps])
        for found in [content(f"{here}/{turn}"), content(f"{there}/{turn}"), maps[0][:], maps[1][:]]:
            expect(f"file {turn}", found, b"\1\2" * (size // 2))


def shared_memory():
    """Maps of two mounts count in turns, without msync or a lock. Readers fetch the page too, before the maps exist and later."""
    put(f"{here}/count", bytes(2 * page))
    readers = [os.open(f"{mount}/count", os.O_RDONLY) for mount in [here, there]]
    for file in readers * 2:
        os.pread(file, 8, 0)
    maps = [mmap.mmap(os.open(f"{mount}/count", os.O_RDWR), page) for mount in [here, there]]
    for count in range(rounds):
        expect("the count in the map", maps[count % 2][:8], struct.pack("q", count))
        maps[count % 2][:8] = struct.pack("q", count + 1)
        for file in random.sample(readers, count % 3):
            expect("the count in the file", os.pread(file, 8, 0), struct.pack("q", count + 1))


def wal():
    """SQLite keeps the index of its write-ahead log in a map, and never syncs that."""
    end, confirmed = time.monotonic() + rounds, forks.RawArray("q", 4)
    sqlite3.connect(f"{here}/base").executescript("pragma journal_mode=wal; create table notes(text)").connection.close()

    def commit(rank):
        base = sqlite3.connect(f"{[here, there][rank % 2]}/base", timeout=60, isolation_level=None)
        while time.monotonic() < end or confirmed[rank] < 5:
            base.execute("insert into notes values(?)", ("x" * 300,))
            confirmed[rank] += 1
            time.sleep(0.005)
        base.close()

    run_all(*[(commit, rank) for rank in range(4)])
    base = sqlite3.connect(f"{there}/base")
    expect("the check", base.execute("pragma integrity_check").fetchall(), [("ok",)])
    expect("the commits", base.execute("select count(*) from notes").fetchone()[0], sum(confirmed))


def offsets():
    """Mounts append in turns, and each learns the place of its record from the offset."""
    for flags, is_locked in itertools.product([os.O_WRONLY, os.O_RDWR], [True, False]):
        files = [os.open(f"{mount}/{flags}-{is_locked}", flags | os.O_CREAT | os.O_APPEND) for mount in [here, there]]
        for number in range(rounds):
            file = random.choice(files) if number > 1 else files[1 - number]
            if is_locked:
                fcntl.flock(file, fcntl.LOCK_EX)
            os.write(file, b"%999d\n" % number)
            expect(f"the offset after record {number}, {flags=} {is_locked=}", os.lseek(file, 0, os.SEEK_CUR), 1000 * (number + 1))
            fcntl.flock(file, fcntl.LOCK_UN)


def rotated():
    """The other mount appends to a log and empties it, as logrotate does. Slow programs follow it as tail does."""
    end = time.monotonic() + rounds
    put(f"{there}/log", b"")
    files = [os.open(f"{here}/log", os.O_RDONLY) for _ in range(2)]

    def write():
        file = os.open(f"{there}/log", os.O_WRONLY | os.O_APPEND)
        while time.monotonic() < end:
            if random.random() < 0.03:
                os.truncate(f"{there}/log", 0)
            os.write(file, b"x" * random.randrange(1, 200))
            time.sleep(random.random() / 500)

    def read(file):
        os.nice(10)
        while time.monotonic() < end:
            if os.fstat(file).st_size < os.lseek(file, 0, os.SEEK_CUR):
                os.lseek(file, 0, os.SEEK_SET)
            expect("the zeros", os.read(file, 2 * page).count(0), 0)

    def spin():
        while time.monotonic() < end:
            pass

    run_all((write,), (spin,), (spin,), *[(read, file) for file in files])


def deleted_start():
    """A path begins in a directory that the other mount has deleted."""
    calls = [lambda: open("file"), lambda: open("new", "w"), lambda: os.stat("sub/file"), lambda: os.mkdir("new"), lambda: os.rename("file", "new")]
    for number, call in enumerate(calls):
        os.makedirs(f"{there}/{number}/sub")
        for name in ["file", "sub/file"]:
            put(f"{there}/{number}/{name}", b"")
        os.chdir(f"{here}/{number}")
        content("sub/file")
        shutil.rmtree(f"{there}/{number}")
        for _ in range(rounds):
            with contextlib.suppress(FileNotFoundError):
                call()
                sys.exit(f"call {number} has succeeded")


def cut():
    """The first read of a small file fetches its bytes. A cut in that moment must not show as zeros."""

    def soon(work, *arguments):
        time.sleep(random.random() * 0.003)
        work(*arguments)

    def read(file):
        found = os.read(file, page)
        expect("the content", found, b"x" * (768 if len(found) > 256 else 256))

    for turn in turns():
        put(f"{there}/{turn}", b"x" * 768)
        file = os.open(f"{here}/{turn}", os.O_RDONLY)
        run_all((soon, os.truncate, f"{there}/{turn}", 256), (soon, read, file))
        os.close(file)


def polled():
    """Slow callers of stat are held up inside the kernel, between a new size and its work on the last page."""
    path, end = f"{here}/log", time.monotonic() + rounds
    put(path, b"")

    def append():
        file = os.open(path, os.O_WRONLY | os.O_APPEND)
        while time.monotonic() < end:
            os.write(file, b"x" * random.randrange(1, 60))
            time.sleep(random.random() / 2000)

    def read():
        file = os.open(path, os.O_RDONLY)
        while time.monotonic() < end:
            os.fstat(file)
            data = os.read(file, 2 * page)
            if 0 in data:
                # Zeros that stay are in the cache. Others may have come from a dropped page (page-cache.md).
                again = os.pread(file, len(data), os.lseek(file, 0, os.SEEK_CUR) - len(data))
                sys.exit(f"a follower reads {data.count(0)} zeros, and {again.count(0)} at its second try")

    def poll():
        os.nice(10)
        while time.monotonic() < end:
            os.stat(path)

    def spin():
        while time.monotonic() < end:
            pass

    run_all(*[(job,) for job in [append, read, poll, poll, spin] * 2])


def beside_map():
    """One program stores to its half of a page through a map, and another writes its half directly."""
    path, end = f"{here}/page", time.monotonic() + rounds
    put(path, bytes(page))

    def store():
        with mmap.mmap(os.open(path, os.O_RDWR), page) as memory:
            while time.monotonic() < end:
                memory[:8] = os.urandom(8)

    def write():
        file = os.open(path, os.O_RDWR | os.O_DIRECT)
        while time.monotonic() < end:
            os.pwrite(file, data := os.urandom(8), page // 2)
            expect("the bytes of a write that has returned", os.pread(file, 8, page // 2), data)

    run_all((store,), (write,))


def cut_at_rest():
    """Files stay open through a cut. Then a reader that does not ask for the size meets a recall."""
    for turn in range(rounds):
        put(f"{there}/{turn}", b"x" * 75_000)
    files = [[os.open(f"{mount}/{turn}", os.O_RDONLY) for turn in range(rounds)] for mount in (here, there)]
    start, (pipe_out, pipe_in) = forks.Barrier(2), os.pipe()

    def read():
        for file in files[0]:
            start.wait()
            expect("the length", len(os.read(pipe_out, os.splice(file, pipe_in, 2 * page, offset_src=69_900))), 100)

    def recall():
        for file in files[1]:
            start.wait()
            time.sleep(random.random() / 1000)
            os.utime(file)

    for turn in range(rounds):
        os.fstat(files[0][turn])
        os.truncate(f"{there}/{turn}", 70_000)
    run_all((read,), (recall,))


def cut_beside_aio():
    """The end of an AIO makes the kernel ignore the size in the answers that it waits for."""
    put(f"{there}/file", b"")
    writer, file = os.open(f"{there}/file", os.O_WRONLY), os.open(f"{here}/file", os.O_RDONLY)
    direct, step, (pipe_out, pipe_in) = os.open(f"{here}/file", os.O_RDONLY | os.O_DIRECT), forks.Barrier(3), os.pipe()

    def read():
        for _ in range(rounds):
            os.pwrite(writer, b"x" * 75_000, 0)
            os.fstat(file)
            os.ftruncate(writer, 70_000)
            step.wait()
            time.sleep(random.random() / 2000)
            expect("the length", len(os.read(pipe_out, os.splice(file, pipe_in, 2 * page, offset_src=69_900))), 100)
            step.wait()

    def disturb():
        for _ in range(rounds):
            step.wait()
            expect("the bytes", read_async(direct, page, 0), b"x" * page)
            step.wait()

    run_all((read,), (disturb,), (disturb,))


def killed():
    """The kernel has an old size of an open file when a new worker gets the lease to write."""
    put(f"{here}/log", b"a")
    log, start = os.open(f"{here}/log", os.O_WRONLY | os.O_APPEND), os.open(f"{here}/log", os.O_WRONLY | os.O_DIRECT)
    with open(f"{there}/log", "ab") as other:
        other.write(b"bbb")
    os.kill(int(sys.argv[5]), signal.SIGKILL)
    os.pwrite(start, b"A", 0)
    os.write(log, b"c")
    expect("the log", content(f"{there}/log"), b"Abbbc")


def killed_in_open():
    """The same for a file whose open waits through the restart."""
    worker = int(sys.argv[5])
    os.mkdir(f"{here}/quiet")
    put(f"{here}/quiet/log", b"a")
    path = os.open(f"{here}/quiet/log", os.O_PATH)
    os.fsync(directory := os.open(f"{here}/quiet", os.O_RDONLY))
    os.close(directory)
    os.fstat(path)
    os.kill(worker, signal.SIGSTOP)

    def overtake():
        try:
            with open(f"{there}/quiet/log", "ab") as other:
                other.write(b"bbb")
                other.flush()
                os.fsync(other.fileno())
        finally:
            os.kill(worker, signal.SIGKILL)

    run_all((lambda: os.write(os.open(f"/proc/self/fd/{path}", os.O_WRONLY | os.O_APPEND), b"c"),), (overtake,))
    expect("the log", content(f"{there}/quiet/log"), b"abbbc")


cases = {"cut": cut, "locked": locked, "together": together, "failed": failed, "ends": ends, "flagged": flagged, "rows": rows}
cases |= {"polled": polled, "beside-map": beside_map, "cut-at-rest": cut_at_rest, "killed": killed, "killed-in-open": killed_in_open}
cases |= {"cut-beside-aio": cut_beside_aio, "first-append": first_append, "gap": gap, "gaps": gaps}
cases |= {"shared-memory": shared_memory, "wal": wal, "offsets": offsets, "rotated": rotated, "deleted-start": deleted_start, "aio-exec": aio_exec}
{**cases, "tail": lambda: follow([here, here], os.O_WRONLY | os.O_APPEND), "setfl": lambda: follow([here, there], os.O_RDWR)}[case]()
print("right")
