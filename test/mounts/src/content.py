"""content.py CASE HERE THERE ROUNDS: what a program sees of a file that another mount changes. HERE and THERE are one new directory in two mounts."""
import mmap
import multiprocessing
import os
import sqlite3
import sys

case, here, there, rounds = *sys.argv[1:4], int(sys.argv[4])
os.mkdir(here)
size = 4120


def expect(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what}: {str(found)[:80]}, not {str(wanted)[:80]}")


def record(number):
    return bytes([number % 255 + 1]) * size


def grow():
    """A reader opens the file before the writer comes, and asks for the last record of which it was told."""
    file = os.open(f"{here}/log", os.O_RDWR | os.O_CREAT)
    writer = os.open(f"{there}/log", os.O_RDWR)
    written, checked = multiprocessing.RawValue("q", 0), multiprocessing.RawValue("q", 0)

    def read():
        while (number := written.value) < rounds:
            if number % 2 == 0:
                expect(f"record {number}", os.pread(file, size, number * size), record(number))
            else:
                expect("records at SEEK_END", min(os.lseek(file, 0, os.SEEK_END) // size, number + 1), number + 1)
            checked.value = number

    os.write(writer, record(0))
    reader = multiprocessing.Process(target=read, daemon=True)
    reader.start()
    for number in range(1, rounds + 1):
        os.write(writer, record(number))
        written.value = number
        reader.join(0.005)
        while checked.value < number - 2 and reader.is_alive():
            reader.join(0.005)
    reader.join()
    expect("the exit code of the reader", reader.exitcode, 0)


def resize():
    """Another mount cuts and extends the file between the calls of an old descriptor."""
    early = os.open(f"{here}/log", os.O_RDWR | os.O_CREAT)
    writer = os.open(f"{there}/log", os.O_RDWR)
    copy = os.memfd_create("copy")
    for number in range(rounds):
        wanted = record(number) * (number * 7 % 5)
        os.pwrite(writer, wanted, 0)
        os.ftruncate(writer, len(wanted))
        if number % 3 == 1:
            expect(f"SEEK_END {number}", os.lseek(early, 0, os.SEEK_END), len(wanted))
        if number % 3 == 2:
            expect(f"fstat {number}", os.fstat(early).st_size, len(wanted))
            expect(f"sendfile {number}", os.sendfile(copy, early, 0, 5 * size), len(wanted))
        expect(f"read {number}", b"".join(os.pread(early, size, at * size) for at in range(5)), wanted)


def maps():
    with open(f"{here}/file", "wb") as file:
        file.write(record(0))
    os.mkdir(f"{there}/other")
    for number, flags in enumerate([os.O_RDWR, os.O_RDWR | os.O_APPEND]):
        with mmap.mmap(os.open(f"{here}/file", flags), size) as written:
            written[:] = record(number + 1)
            written.flush()
        with mmap.mmap(os.open(f"{there}/file", os.O_RDONLY), size, prot=mmap.PROT_READ) as read:
            expect("the map of the other mount", read[:], record(number + 1))
    # The write-ahead log has an index in shared memory.
    bases = [sqlite3.connect(f"{here}/base", isolation_level=None) for _ in range(2)]
    expect("the journal", bases[0].execute("pragma journal_mode=wal").fetchone(), ("wal",))
    bases[0].execute("create table numbers as select 7")
    expect("the table", bases[1].execute("select * from numbers").fetchall(), [(7,)])


def append():
    """Descriptors that can be mapped use the page cache on old kernels, which append at the size that they know."""
    files = [os.open(f"{mount}/log", os.O_RDWR | os.O_APPEND | os.O_CREAT) for mount in [here, there]]
    wanted = b""
    for number in range(rounds):
        wanted += record(number) * 2
        os.write(files[number % 2], record(number) * 2)
        expect(f"the file after append {number}", os.pread(files[number % 2], len(wanted) + 1, 0), wanted)


{"grow": grow, "resize": resize, "maps": maps, "append": append}[case]()
print("right")
