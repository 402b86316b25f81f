"""cached-pages.py MOUNT MOUNT: the first mount changes a directory in which the second one reads.

Prints how many pages of two unchanged files the second mount still has in its cache.
"""
import ctypes, mmap, os, sys

writer, reader = (os.path.join(mount, "cached") for mount in sys.argv[1:])
PAGES = 64
SIZE = PAGES * mmap.PAGESIZE


def write(name, size=1):
    with open(f"{writer}/{name}", "ab") as file:
        file.write(bytes(size))


def mapped(name):
    with open(f"{reader}/{name}", "rb") as file:
        return mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)


def cached_pages(view):
    flags = (ctypes.c_ubyte * PAGES)()
    address = ctypes.byref(ctypes.c_char.from_buffer(view))
    assert ctypes.CDLL(None).mincore(address, ctypes.c_size_t(SIZE), flags) == 0
    return sum(flag & 1 for flag in flags)


os.mkdir(writer)
for name in ["closed", "mapped", "progress"]:
    write(name, SIZE)
for name in ["closed", "progress"]:
    with open(f"{reader}/{name}", "rb") as file:
        file.read()
table = mapped("mapped")
table[:]

write("progress")
write("new")
os.rename(f"{writer}/new", f"{writer}/renamed")
os.unlink(f"{writer}/renamed")
assert os.stat(f"{reader}/progress").st_size == SIZE + 1

print(f"closed: {cached_pages(mapped('closed'))} of {PAGES}")
print(f"mapped: {cached_pages(table)} of {PAGES}")
