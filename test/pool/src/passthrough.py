"""Writes a file in every way while the kernel reads it from its drive: passthrough.py FILE PID."""
import fcntl, mmap, os, signal, sys

path, pid = sys.argv[1], int(sys.argv[2])
reader = os.open(path, os.O_RDONLY)
size = os.fstat(reader).st_size
signal.alarm(60)
os.kill(pid, signal.SIGSTOP)
assert len(os.pread(reader, size, 0)) == size, "it reads without the pool"
os.kill(pid, signal.SIGCONT)
fcntl.flock(reader, fcntl.LOCK_SH)

appender = os.open(path, os.O_WRONLY | os.O_APPEND)
os.write(appender, b"one")
assert os.pread(reader, 9, size) == b"one"

writer = os.open(path, os.O_RDWR)
assert os.path.sameopenfile(reader, writer)
try:
    fcntl.flock(writer, fcntl.LOCK_EX | fcntl.LOCK_NB)
    sys.exit("the lock of the reader does not count")
except BlockingIOError:
    pass
with mmap.mmap(writer, size) as mapped:
    mapped[5000:5006] = b"mapped"
    mapped.flush()
assert os.pread(reader, 6, 5000) == b"mapped"
os.pwrite(writer, b"two", size + 3)
os.write(appender, b"three")
assert os.pread(reader, 99, size) == b"onetwothree"
os.ftruncate(writer, 6000)
assert len(os.pread(reader, size, 0)) == os.fstat(reader).st_size == 6000
