"""All ways in which a program reaches the bytes of a file.

A read returns fewer bytes than it was asked for only if the kernel has reported the end of the
file. A write has taken effect when it returns, so a write through a map includes its msync.
"""
import ctypes, errno, fcntl, mmap, os, platform, struct
from contextlib import contextmanager

BLOCK_BYTES = 4096
FILE_BYTES_MAX = 16 << 20
PIPE_BYTES = 32 << 10

READS = ["pread", "direct", "map", "new-map", "private-map", "sendfile", "splice", "copy", "aio", "aio-direct"]
# The kernel ends these at the size in its inode, and does not ask the mount first. That size is
# only sure after a stat or a lock.
READS_BY_KNOWN_SIZE = ["sendfile", "splice", "copy", "aio", "aio-direct"]
SIZES = ["fstat", "stat", "lseek"]
LOCKS = ["fcntl", "ofd", "flock"]

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = libc.syscall.restype = ctypes.c_long
IO_SETUP, IO_SUBMIT, IO_GETEVENTS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[platform.machine()]


def call(function, *numbers):
    result = function(*map(ctypes.c_long, numbers))
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


class Tools:
    """What one process needs for all its files."""

    def __init__(self, scratch_path):
        self.pipe_out, self.pipe_in = os.pipe()
        self.memory = memoryview(mmap.mmap(-1, 2 << 20))
        self.scratch = os.open(scratch_path, os.O_RDWR | os.O_CREAT)
        self.context = ctypes.c_long(0)
        call(libc.syscall, IO_SETUP, 1, ctypes.addressof(self.context))

    def aio(self, is_write, fd, length, offset):
        address = ctypes.addressof(ctypes.c_char.from_buffer(self.memory))
        iocb = ctypes.create_string_buffer(struct.pack("QIIHhIQQqQII", 0, 0, 0, is_write, 0, fd, address, length, offset, 0, 0, 0))
        iocbs, event = ctypes.c_long(ctypes.addressof(iocb)), (ctypes.c_long * 4)()
        call(libc.syscall, IO_SUBMIT, self.context.value, 1, ctypes.addressof(iocbs))
        call(libc.syscall, IO_GETEVENTS, self.context.value, 1, 1, ctypes.addressof(event), 0)
        if event[2] < 0:
            raise OSError(-event[2], os.strerror(-event[2]))
        return event[2]


class OpenFile:
    """The descriptors and the map that one process has of one file. They stay until `close`."""

    def __init__(self, path, tools):
        self.path, self.tools, self.fds, self.address = path, tools, {}, None

    def fd(self, flags=os.O_RDWR, later_flags=0):
        if (flags, later_flags) not in self.fds:
            self.fds[flags, later_flags] = os.open(self.path, flags)
            if later_flags:
                fcntl.fcntl(self.fds[flags, later_flags], fcntl.F_SETFL, later_flags)
        return self.fds[flags, later_flags]

    def close(self):
        if self.address is not None:
            call(libc.munmap, self.address, FILE_BYTES_MAX)
        fds, self.fds, self.address = self.fds, {}, None
        for fd in fds.values():
            os.close(fd)

    def map(self):
        """It reaches beyond the end of the file, as that of LMDB does."""
        if self.address is None:
            self.address = call(libc.mmap, 0, FILE_BYTES_MAX, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, self.fd(), 0)
        return self.address

    def size(self, way):
        if way == "stat":
            return os.stat(self.path).st_size
        return os.fstat(self.fd()).st_size if way == "fstat" else os.lseek(self.fd(), 0, os.SEEK_END)

    def read(self, way, offset, length, known_size=0):
        """The kernel of this mount knows that the file has `known_size` bytes."""
        if way.endswith("map"):
            end = offset + length
            return self.read_map(way, offset, length if end <= known_size else min(end, self.size("fstat")) - offset)
        if way.endswith("direct"):
            return self.read_direct(way, offset, length)
        found = b""
        while len(found) < length and (part := self.read_part(way, offset + len(found), length - len(found))):
            found += part
        return found

    def read_part(self, way, offset, length):
        fd, tools = self.fd(os.O_RDONLY), self.tools
        if way == "pread":
            return os.pread(fd, length, offset)
        if way == "aio":
            return bytes(tools.memory[: tools.aio(False, fd, length, offset)])
        if way == "copy":
            return os.pread(tools.scratch, os.copy_file_range(fd, tools.scratch, length, offset, 0), 0)
        if way == "sendfile":
            count = os.sendfile(tools.pipe_in, fd, offset, min(length, PIPE_BYTES))
        else:
            count = os.splice(fd, tools.pipe_in, min(length, PIPE_BYTES), offset_src=offset)
        return os.read(tools.pipe_out, count)

    def read_direct(self, way, offset, length):
        fd, memory, skipped = self.fd(os.O_RDONLY | os.O_DIRECT), self.tools.memory, offset % BLOCK_BYTES
        whole = -(-(skipped + length) // BLOCK_BYTES) * BLOCK_BYTES
        if way == "direct":
            count = os.preadv(fd, [memory[:whole]], offset - skipped)
        else:
            count = self.tools.aio(False, fd, whole, offset - skipped)
        return bytes(memory[skipped : min(count, skipped + length)])

    def read_map(self, way, offset, length):
        if length <= 0:
            return b""
        if way == "map":
            return ctypes.string_at(self.map() + offset, length)
        kind = mmap.MAP_SHARED if way == "new-map" else mmap.MAP_PRIVATE
        # The module mmap would close a copy of the descriptor, and that ends the fcntl locks.
        address = call(libc.mmap, 0, offset + length, mmap.PROT_READ, kind, self.fd(os.O_RDONLY), 0)
        try:
            return ctypes.string_at(address + offset, length)
        finally:
            call(libc.munmap, address, offset + length)

    def write(self, way, offset, data):
        """Returns how many bytes the kernel has taken."""
        if way == "map":
            ctypes.memmove(self.map() + offset, data, len(data))
            skipped = offset % mmap.PAGESIZE
            call(libc.msync, self.map() + offset - skipped, skipped + len(data), 4)  # MS_SYNC
            return len(data)
        if way == "splice":
            return self.write_spliced(offset, data)
        if way in ("pwrite", "write-only"):
            return os.pwrite(self.fd(os.O_RDWR if way == "pwrite" else os.O_WRONLY), data, offset)
        self.tools.memory[: len(data)] = data
        if way == "direct":
            return os.pwritev(self.fd(os.O_RDWR | os.O_DIRECT), [self.tools.memory[: len(data)]], offset)
        return self.tools.aio(True, self.fd(os.O_RDWR | (os.O_DIRECT if way == "aio-direct" else 0)), len(data), offset)

    def write_spliced(self, offset, data):
        done = filled = 0
        try:
            while done < len(data):
                if done == filled:
                    filled += os.write(self.tools.pipe_in, data[done : done + PIPE_BYTES])
                done += os.splice(self.tools.pipe_out, self.fd(), filled - done, offset_dst=offset + done)
        finally:
            os.read(self.tools.pipe_out, filled - done)
        return done

    def append(self, way, data):
        if way == "aio-append":
            self.tools.memory[: len(data)] = data
            return self.tools.aio(True, self.fd(os.O_WRONLY | os.O_APPEND), len(data), 0)
        if way == "setfl-append":
            return os.write(self.fd(os.O_RDWR, os.O_APPEND), data)
        return os.write(self.fd(os.O_APPEND | (os.O_WRONLY if way == "append" else os.O_RDWR)), data)

    @contextmanager
    def locked(self, way, offset, length):
        def set_lock(kind):
            if way == "flock":
                fcntl.flock(self.fd(), fcntl.LOCK_EX if kind == fcntl.F_WRLCK else fcntl.LOCK_UN)
            else:
                command = fcntl.F_SETLKW if way == "fcntl" else fcntl.F_OFD_SETLKW
                fcntl.fcntl(self.fd(), command, struct.pack("hhqqi4x", kind, os.SEEK_SET, offset, length, 0))

        set_lock(fcntl.F_WRLCK)
        try:
            yield
        finally:
            set_lock(fcntl.F_UNLCK)


def is_refusal(error):
    """A plain directory has no quota, so a limit on the size of files stands in for it there."""
    return error.errno in (errno.EDQUOT, errno.EFBIG)
