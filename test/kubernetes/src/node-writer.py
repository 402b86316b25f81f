"""A program in a pod. It works until its input ends, and answers each line with its progress."""
import fcntl, os, select, sys

os.chdir(sys.argv[1])
log = os.open("log", os.O_CREAT | os.O_RDWR | os.O_APPEND)
fcntl.lockf(log, fcntl.LOCK_EX)
nameless = os.open("nameless", os.O_CREAT | os.O_RDWR)
os.write(nameless, b"still here")
os.unlink("nameless")
count = 0
while True:
    is_asked = select.select([sys.stdin], [], [], 0.01)[0]
    os.write(log, b"%d\n" % count)
    if count % 3 == 0:
        os.fsync(log)
    os.mkdir("made")
    os.rmdir("made")
    count += 1
    if is_asked:
        os.fsync(log)
        assert os.pread(nameless, 100, 0) == b"still here"
        assert os.getcwd() == sys.argv[1]
        if not sys.stdin.readline():
            break
        print(count, flush=True)
print(count, flush=True)
