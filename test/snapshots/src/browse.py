"""Makes a tree (`make`), spoils it (`spoil`), and checks its snapshot `one` (`check`).

Usage: browse.py STEP DIRECTORY. It prints "right" at the end.
"""
import errno, fcntl, mmap, os, sqlite3, stat, subprocess, sys

step, top = sys.argv[1:]
os.chdir(top)
MIB = 1 << 20
LARGE = bytes(range(251)) * 20_000


def put(path, data, mode=0o644):
    with open(path, "wb") as file:
        file.write(data)
    os.chmod(path, mode)


def get(path):
    with open(path, "rb") as file:
        return file.read()


def failure(call, *args):
    try:
        call(*args)
    except OSError as error:
        return errno.errorcode[error.errno]
    return "OK"


def same(got, wanted):
    assert got == wanted, f"{got!r:.600} instead of {wanted!r:.600}"


def as_user(uid, *words):
    return subprocess.run(words, user=uid, group=uid, extra_groups=[], capture_output=True, timeout=60).returncode


def described(root):
    """All that a snapshot keeps of each file but its bytes."""
    found = {}
    for folder, folders, files in os.walk(root):
        for path in (os.path.join(folder, name) for name in folders + files):
            s = os.lstat(path)
            xattrs = {name: os.getxattr(path, name, follow_symlinks=False) for name in os.listxattr(path, follow_symlinks=False)}
            mode = stat.S_IFCHR if stat.S_ISCHR(s.st_mode) else s.st_mode
            found[os.path.relpath(path, root)] = (mode, s.st_uid, s.st_gid, s.st_nlink, s.st_size, s.st_rdev, s.st_mtime_ns, s.st_ctime_ns, xattrs)
    return found


def make():
    for folder in ["a/b", "many", "real/.snapshots"]:
        os.makedirs(folder)
    for number in range(1100):
        os.symlink("x", f"many/{number}")
    put("a/b/small", b"small")
    put("real/.snapshots/mine", b"mine")
    put("large", LARGE)
    put("secret", b"secret", 0o600)
    os.chown("secret", 1001, 1001)
    subprocess.run(["setfacl", "-m", "u:1002:r", "secret"], check=True, timeout=60)
    os.setxattr("large", "user.note", b"old")
    os.link("large", "a/link")
    os.symlink("a/b/small", "symlink")
    os.mknod("null", stat.S_IFCHR, os.makedev(1, 3))
    os.chmod("null", 0o666)
    with open("sparse", "wb") as file:
        file.seek(8 * MIB)
        file.write(b"x" * MIB)
    for name, mode in [("program", 0o755), ("setuid", 0o4755)]:
        put(name, get("/bin/true"), mode)
    sqlite3.connect("db").executescript("create table t (n); insert into t values (7);").connection.close()
    same(failure(os.stat, ".snapshots"), "ENOENT")
    put("../described", repr(sorted(described(".").items())).encode())


def spoil():
    with open("large", "r+b") as file:
        file.write(b"new" * MIB)
    os.setxattr("large", "user.note", b"new")
    os.chmod("secret", 0o666)
    put("a/b/small", b"other")
    os.rename("a/b", "moved")
    os.mkdir("young")
    for name in ["sparse", "program", "setuid", "db", "symlink"]:
        os.unlink(name)


def check_content():
    same(repr(sorted(described(".").items())), get(f"{top}/../described").decode())
    same((get("large") == LARGE, get("symlink"), get("real/.snapshots/mine")), (True, b"small", b"mine"))
    with open("large", "rb") as file:
        assert mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)[:] == LARGE
    sparse = os.open("sparse", os.O_RDONLY)
    same((os.lseek(sparse, 0, os.SEEK_DATA), os.lseek(sparse, 8 * MIB, os.SEEK_HOLE)), (8 * MIB, 9 * MIB))
    same(sqlite3.connect("db").execute("select n from t").fetchall(), [(7,)])
    assert os.statvfs(".").f_blocks > 0
    same(os.stat("large").st_ino, os.stat("a/link").st_ino)
    same(len({os.stat(path).st_ino for path in ["large", "../two/large", f"{top}/large"]}), 3)
    same({entry.name: entry.inode() for entry in os.scandir("a")}, {name: os.stat(f"a/{name}").st_ino for name in ["b", "link"]})
    first, second = open("large"), open("a/link")
    fcntl.flock(first, fcntl.LOCK_EX)
    same(failure(fcntl.flock, second, fcntl.LOCK_SH | fcntl.LOCK_NB), "EAGAIN")
    first.close()
    fcntl.flock(second, fcntl.LOCK_SH)


def check_rights():
    same([as_user(uid, "cat", "secret") for uid in [1001, 1002, 1003]], [0, 0, 1])
    same((as_user(1003, "./program"), failure(as_user, 1003, "./setuid")), (0, "EACCES"))
    same(stat.S_IMODE(os.stat("null").st_mode), 0)
    changes = [
        (open, "large", "r+b"), (open, "new", "wb"), (os.truncate, "large", 0), (os.chmod, "large", 0), (os.utime, "large"),
        (os.mkdir, "new"), (os.mkdir, "../new"), (os.rmdir, "../one"), (os.unlink, "large"), (os.link, "large", "new"),
        (os.rename, "large", f"{top}/new"), (os.rename, f"{top}/large", "new"), (os.setxattr, "large", "user.x", b""),
        (os.removexattr, "large", "user.note"),
    ]
    same([failure(*change) for change in changes], ["EROFS"] * len(changes))
    same(failure(os.link, "large", f"{top}/new"), "EXDEV")


def check():
    same((".snapshots" in os.listdir("."), os.listdir(".snapshots")), (False, ["one", "two"]))
    same((get("moved/.snapshots/one/small"), os.listdir("real/.snapshots")), (b"small", ["mine"]))
    same([failure(os.stat, f"{folder}/.snapshots") for folder in ["young", ".."]], ["ENOENT"] * 2)
    os.mkdir("young/.snapshots")
    # Another way to the same directory must not move the working directory.
    os.chdir(".snapshots/one/a")
    same(sorted(os.listdir(f"{top}/a/.snapshots/one")), ["b", "link"])
    same(os.getcwd(), f"{top}/.snapshots/one/a")
    os.chdir("..")
    for name in ["large", "sparse", "a/b/small"]:
        subprocess.run(["cp", name, f"{top}/copy"], check=True, timeout=60)
        assert get(f"{top}/copy") == get(name), name
    check_content()
    check_rights()


{"make": make, "spoil": spoil, "check": check}[step]()
print("right")
