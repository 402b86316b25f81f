"""records.py COUNT PATH...: mounts write their own records of one file, and then meet each other's.

The descriptors are opened first, so they use the page cache. Records are not aligned.
"""
import fcntl, mmap, os, sys, threading

count, paths = int(sys.argv[1]), sys.argv[2:]
RECORD, RANKS = 47_008, len(paths)
files = [os.open(path, os.O_RDWR | os.O_CREAT) for path in paths]
model = bytearray()


def put(rank, offset, length):
    data = os.urandom(length)
    assert os.pwrite(files[rank], data, offset) == length
    model[offset:offset + length] = data


def stripes():
    """Returns the offset of the last whole page of the last mount."""
    begin = len(model)
    model.extend(bytes((count + 2) * RANKS * RECORD))

    def work(rank, numbers):
        for number in numbers:
            put(rank, begin + (number * RANKS + rank) * RECORD, RECORD)
    threads = [threading.Thread(target=work, args=(rank, range(count))) for rank in range(RANKS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for number in count, count + 1:
        for rank in range(RANKS):
            work(rank, [number])
    return (len(model) // mmap.PAGESIZE - 1) * mmap.PAGESIZE


def check(file, offset, length, what):
    assert os.pread(file, length, offset) == model[offset:offset + length], what


page = stripes()
put(0, page, 100)
check(files[-1], page, 200, "a page of a write is stale")

# Some kernels keep a whole page locked during a write, if the file ends in it.
stripes()
page = len(model) // mmap.PAGESIZE * mmap.PAGESIZE
put(RANKS - 1, page, mmap.PAGESIZE)
put(0, page, 100)
check(files[-1], page, 200, "the page at the old end is stale")

direct = os.open(paths[0], os.O_RDONLY)
page = stripes()
check(direct, page, 200, "a read misses an open write")

stripes()
with open(paths[0], "ab", 0) as log:
    log.write(b"the end")
model.extend(b"the end")

page = stripes()
os.ftruncate(files[0], page + 7)
del model[page + 7:]

page = stripes()
with mmap.mmap(files[0], mmap.PAGESIZE, offset=page) as mapped:
    assert mapped[:] == model[page:page + mmap.PAGESIZE], "a map misses an open write"
    mapped[:5] = model[page:page + 5] = b"dirty"
    mapped.flush()
    put(1, page + 3, 100)
    assert mapped[:] == model[page:page + mmap.PAGESIZE], "a map is stale"

page = stripes()
for turn in range(4 * RANKS):
    file = files[turn % RANKS]
    fcntl.lockf(file, fcntl.LOCK_EX, 100, page)
    check(file, page, 100, "a lock does not bring the last write")
    put(turn % RANKS, page, 100)
    fcntl.lockf(file, fcntl.LOCK_UN, 100, page)

for rank, file in enumerate(files):
    assert os.fstat(file).st_size == len(model), "the size is wrong"
    for offset in range(rank * RECORD, len(model), RANKS * RECORD):
        check(file, offset, RECORD, f"the record at {offset} is wrong")
print("all records are there")
