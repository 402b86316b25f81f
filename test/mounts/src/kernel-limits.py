"""kernel-limits.py CASE DIRECTORY: what Linux tells a FUSE server, and what it lets one do.

The server has one file, and notes each request. Each case shows that a call sends no request, or
the same request as a call that means something else. So no rule of a mount can cure it.
"""
import ctypes
import mmap
import os
import struct
import sys
import threading

case, top = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)
page, request_bytes_max = mmap.PAGESIZE, 16 * mmap.PAGESIZE
LOOKUP, FORGET, GETATTR, SETATTR, OPEN, READ, WRITE, RELEASE, INIT, BATCH_FORGET = 1, 2, 3, 4, 14, 15, 16, 18, 26, 42
INVALIDATE, STORE = 2, 4


class Server(threading.Thread):
    def __init__(self):
        super().__init__(daemon=True)
        self.device, self.size, self.requests = os.open("/dev/fuse", os.O_RDWR), 100, []
        self.before_read = lambda: None

    def attributes(self, node):
        return struct.pack("6Q10I", node, self.size, 0, 0, 0, 0, 0, 0, 0, 0o40755 if node == 1 else 0o100644, 1, 0, 0, 0, page, 0)

    def answer(self, code, node, body):
        if code == INIT:  # BIG_WRITES and EXPLICIT_INVAL_DATA
            return struct.pack("4I2H2I36x", 7, 31, 1 << 17, 1 << 5 | 1 << 25, 8, 6, request_bytes_max, 1)
        if code == LOOKUP:
            return struct.pack("4Q2I", 2, 1, 3600, 3600, 0, 0) + self.attributes(2)
        if code in (GETATTR, SETATTR):
            return struct.pack("Q2I", 3600, 0, 0) + self.attributes(node)
        if code == OPEN:  # FOPEN_KEEP_CACHE
            return struct.pack("Q2I", 1, 2, 0)
        if code in (READ, WRITE):
            offset, length = struct.unpack_from("QI", body, 8)
            if code == WRITE:
                return struct.pack("2I", length, 0)
            self.before_read()
            return b"x" * max(0, min(length, self.size - offset))
        return b"" if code == RELEASE else None

    def run(self):
        while True:
            try:
                request = os.read(self.device, 1 << 21)
            except OSError:
                return  # It was unmounted.
            _, code, unique, node = struct.unpack_from("2I2Q", request)
            if code in (FORGET, BATCH_FORGET):
                continue
            if code != RELEASE:
                self.requests.append((code, request[40:]))
            reply = self.answer(code, node, request[40:])
            self.send(-38 if reply is None else 0, unique, reply or b"")

    def send(self, code, unique, body):
        os.write(self.device, struct.pack("IiQ", 16 + len(body), code, unique) + body)

    def forget_attributes(self):
        self.send(INVALIDATE, 0, struct.pack("Q2q", 2, -1, 0))

    def sent_by(self, call, wanted=None):
        self.requests = []
        call()
        return [body for code, body in self.requests if wanted in (None, code)]


def old_end():
    """sendfile ends at the size that the kernel has, even if it was told to forget that."""
    file = os.open(path, os.O_RDONLY)
    server.size = 200
    server.forget_attributes()
    os.pread(file, 1, 0)
    assert server.sent_by(lambda: os.sendfile(os.memfd_create("copy"), file, 100, 100)) == []


def new_end():
    """No message lowers the size, and any invalidation during a short READ leaves zeros behind the end."""
    file = os.open(path, os.O_RDONLY)
    server.send(STORE, 0, struct.pack("2Q2I", 2, 2 * page - 1, 1, 0) + b"x")
    server.send(STORE, 0, struct.pack("2Q2I", 2, 99, 1, 0) + b"x")
    server.before_read = server.forget_attributes
    assert os.pread(file, 200, 0) == b"x" * 100 + bytes(100)


def offset():
    """An append has chosen its offset before its first request."""
    file = os.open(path, os.O_WRONLY | os.O_APPEND)
    server.size = 200
    server.forget_attributes()
    os.write(file, b"a")
    assert os.lseek(file, 0, os.SEEK_CUR) == 101


def split():
    """The first part of a large append looks like a whole append."""
    file, data = os.open(path, os.O_WRONLY | os.O_APPEND), bytes(2 * request_bytes_max)

    def first_write(length):
        server.size = 0
        os.ftruncate(file, 0)
        return server.sent_by(lambda: os.write(file, data[:length]), WRITE)[0]

    assert first_write(len(data)) == first_write(request_bytes_max)


def flagged():
    """RWF_APPEND looks like a write to the offset at which the kernel has the end."""
    file = os.open(path, os.O_WRONLY)
    appended = server.sent_by(lambda: os.pwritev(file, [b"a"], 0, os.RWF_APPEND), WRITE)
    assert appended == server.sent_by(lambda: os.pwrite(file, b"a", 100), WRITE) != []


def failed():
    """A direct write from a bad address sends nothing but the request of ftruncate(2)."""
    file = os.open(path, os.O_WRONLY | os.O_DIRECT)

    def write():
        libc.pwrite(file, ctypes.c_void_p(page), ctypes.c_size_t(page), ctypes.c_long(page))

    truncates = server.sent_by(write, SETATTR)
    assert WRITE not in [code for code, _ in server.requests]
    assert truncates == server.sent_by(lambda: os.ftruncate(file, 100), SETATTR) != []


def unasked():
    """Cached pages have no time limit, so a program reads them before a mount that wakes can act."""
    file = os.open(path, os.O_RDONLY)
    os.pread(file, 50, 0)
    server.forget_attributes()
    assert server.sent_by(lambda: os.pread(file, 50, 0)) == []


server, path = Server(), f"{top}/file"
options = f"fd={server.device},rootmode=40000,user_id=0,group_id=0"
assert libc.mount(b"limits", top.encode(), b"fuse", 0, options.encode()) == 0, os.strerror(ctypes.get_errno())
try:
    server.start()
    {work.__name__: work for work in [old_end, new_end, offset, split, flagged, failed, unasked]}[case]()
    print("right", flush=True)
finally:
    libc.umount2(top.encode(), 3)  # MNT_FORCE and MNT_DETACH
