"""Programs that must not notice the end of a mount's worker.

Use: restarts.py CASE SUPERVISOR_PID DIRECTORY SAME_ON_ANOTHER_MOUNT [ARGUMENT...]
"""
import errno, fcntl, mmap, multiprocessing, os, random, signal, sqlite3, struct, sys, threading, time

case, supervisor, here, there, *arguments = sys.argv[1:]
processes = multiprocessing.get_context("fork")


def expect(what, got, wanted):
    assert got == wanted, f"{what}: {str(got)[:200]} instead of {str(wanted)[:200]}"


def content(path):
    with open(path, "rb") as file:
        return file.read()


def put(path, data):
    with open(path, "wb") as file:
        file.write(data)


def until(holds):
    while not holds():
        time.sleep(0.005)


def kill():
    """Returns when the next worker answers."""
    os.kill(int(content(f"/proc/{supervisor}/task/{supervisor}/children").split()[-1]), signal.SIGKILL)
    os.statvfs(here)


def is_locked(path, offset):
    with open(path, "rb+") as file:
        lock = fcntl.fcntl(file, fcntl.F_OFD_GETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, offset, 1, 0))
    return struct.unpack_from("h", lock)[0] != fcntl.F_UNLCK


def state():
    for number in range(1500):
        put(f"entry-{number}", b"")
    for name in ("changed", "removed", "locked", "mapped", "unlinked"):
        put(name, b"o" * 9000)
    names = sorted(os.listdir())
    listing = os.scandir()
    listed = [next(listing).name]
    changed, locked, mapped, unlinked = (os.open(name, os.O_RDWR) for name in ("changed", "locked", "mapped", "unlinked"))
    os.unlink("unlinked")
    nameless = os.open(".", os.O_TMPFILE | os.O_RDWR)
    os.write(nameless, b"nameless")
    for _ in range(200):
        fcntl.lockf(locked, fcntl.LOCK_EX, 30, 2**60)
        fcntl.lockf(locked, fcntl.LOCK_UN, 10, 2**60 + 10)
    fcntl.flock(locked, fcntl.LOCK_EX)
    waiter = threading.Thread(target=fcntl.flock, args=(os.open("locked", os.O_RDWR), fcntl.LOCK_EX), daemon=True)
    waiter.start()
    memory = mmap.mmap(mapped, 9000)
    memory[:3] = b"one"
    expect("cached", (os.pread(changed, 3, 0), os.path.exists("removed"), os.path.exists("missing")), (b"ooo", True, False))
    os.pwrite(unlinked, b"answered", 0)
    for _ in range(int(arguments[0])):
        kill()

    listed += [entry.name for entry in listing]
    expect("the listing", *(sorted(name for name in one if name != "unlinked") for one in (listed, names)))
    expect("the unlinked file", os.pread(unlinked, 9001, 0), b"answered".ljust(9000, b"o"))
    os.link(str(nameless), "named", src_dir_fd=os.open("/proc/self/fd", os.O_RDONLY))
    expect("the nameless file", content(f"{there}/named"), b"nameless")
    expect("the locks", [is_locked(f"{there}/locked", 2**60 + at) for at in (9, 10, 20, 30)], [True, False, True, False])
    expect("the waiter waits", waiter.is_alive(), True)
    os.close(locked)
    waiter.join()
    expect("the lock after a close", is_locked(f"{there}/locked", 2**60), False)
    memory[3:6] = b"two"
    memory.flush()
    expect("the map", content(f"{there}/mapped")[:7], b"onetwoo")
    put(f"{there}/changed", b"new")
    os.rename(f"{there}/removed", f"{there}/missing")
    expect("the caches", (os.pread(changed, 9, 0), os.path.exists("removed"), os.path.exists("missing")), (b"new", False, True))


def once():
    """The worker dies just before or just after it has kept the command of a call."""
    faults, *wanted = arguments
    log = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    for number, word in enumerate(wanted):
        call, when = word.split(":")
        old, new = f"old-{number}", f"new-{number}"
        put(old, b"old")
        os.ftruncate(log, 0)
        for _ in range(3):
            os.write(log, b"a" * 5000)
        put(f"{faults}/commit", when.encode())
        change, result = {
            "append": (lambda: os.write(log, b"b" * 5000), lambda: content(f"{there}/log") == b"a" * 15000 + b"b" * 5000),
            "create": (lambda: os.write(os.open(new, os.O_CREAT | os.O_EXCL | os.O_WRONLY), b"x"), lambda: content(new) == b"x"),
            "mkdir": (lambda: os.mkdir(new), lambda: os.listdir(new) == []),
            "link": (lambda: os.link(old, new), lambda: os.stat(new).st_nlink == 2),
            "rename": (lambda: os.rename(old, new), lambda: content(f"{there}/{new}") == b"old"),
            "unlink": (lambda: os.unlink(old), lambda: old not in os.listdir(there)),
            "xattr": (lambda: os.setxattr(old, "user.a", b"1", os.XATTR_CREATE), lambda: os.getxattr(old, "user.a") == b"1"),
        }[call]
        change()
        expect(f"{word}: has died, is right", (not os.path.exists(f"{faults}/commit"), result()), (True, True))


def late():
    """The worker dies with a write, and the next one comes only when the caller allows that."""
    file = os.open("file", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    os.fsync(file)
    os.kill(int(supervisor), signal.SIGSTOP)
    for name in ("commit", case):
        put(f"{arguments[0]}/{name}", b"after")
    os.write(file, b"late")
    try:
        os.fsync(file)
    except OSError as error:
        print(errno.errorcode[error.errno])
    os.write(file, b" more")


def database(_seed, goes_on, mode):
    base = sqlite3.connect(f"{mode}.db", isolation_level=None)
    base.executescript(f"pragma journal_mode={mode}; create table rows(number primary key, data)")
    count = 0
    while goes_on():
        base.execute("insert into rows values(?, randomblob(3000))", (count,))
        count += 1
    base.close()
    base = sqlite3.connect(f"{there}/{mode}.db")
    expect(mode, [base.execute(text).fetchone()[0] for text in ("pragma integrity_check", "select count(*) from rows")], ["ok", count])


def modelled(seed, goes_on, folder):
    dice, names, descriptors = random.Random(f"{seed} {folder}"), {}, []
    os.mkdir(folder)
    while goes_on():
        name, other = (f"{folder}/{dice.randrange(12)}" for _ in range(2))
        if name not in names:
            names[name] = bytearray()
            descriptors.append((os.open(name, os.O_CREAT | os.O_EXCL | os.O_RDWR), names[name]))
        if len(descriptors) > 8:
            os.close(descriptors.pop(0)[0])
        (file, model), data = dice.choice(descriptors), dice.randbytes(dice.choice((9, 3000, 9000, 200_000)))
        at = dice.randint(0, len(model))
        step = dice.choice("append append write map cut read rename link unlink sync lock".split())
        if step == "append":
            with open(name, "ab", buffering=0) as appended:
                appended.write(data)
            names[name] += data
        elif step == "write":
            expect("written", os.pwrite(file, data, at), len(data))
            model[at:at + len(data)] = data
        elif step == "map" and len(model) >= len(data):
            with mmap.mmap(file, len(data)) as memory:
                memory[:] = model[:len(data)] = data
        elif step == "cut":
            os.ftruncate(file, at)
            del model[at:]
        elif step == "read":
            expect("read", os.pread(file, len(model) + 1, 0), model)
        elif step == "rename" and names.get(other) is not names[name]:
            os.rename(name, other)
            names[other] = names.pop(name)
        elif step == "link" and other not in names:
            os.link(name, other)
            names[other] = names[name]
        elif step == "unlink":
            os.unlink(name)
            del names[name]
        elif step == "sync":
            os.fsync(file)
        elif step == "lock":
            # The marker exists only while a process has the lock.
            with open("lock", "ab") as lock:
                fcntl.lockf(lock, fcntl.LOCK_EX)
                os.mkdir("marker")
                os.rmdir("marker")
    expect("names", sorted(f"{folder}/{name}" for name in os.listdir(f"{there}/{folder}")), sorted(names))
    for name, model in names.items():
        expect(name, content(f"{there}/{name}"), model)


def load():
    kills, seed = map(int, arguments)
    jobs = [(database, "wal"), (database, "delete"), (modelled, "one"), (modelled, "two")]
    stop, steps, dice = processes.RawValue("i"), processes.RawArray("i", len(jobs)), random.Random(seed)

    def goes_on(index):
        steps[index] += 1
        return not stop.value

    children = [processes.Process(target=job, args=(seed, lambda at=at: goes_on(at), word)) for at, (job, word) in enumerate(jobs)]
    for child in children:
        child.start()
    for _ in range(kills):
        wanted = [count + dice.randint(2, 12) for count in steps]
        until(lambda: all(count >= least or not child.is_alive() for count, least, child in zip(steps, wanted, children)))
        kill()
    stop.value = 1
    for child in children:
        child.join()
    expect(f"exit codes with seed {seed}", [child.exitcode for child in children], [0] * len(jobs))


os.mkdir(here)
os.chdir(here)
{"state": state, "once": once, "load": load, "suspended": late, "evicted": late}[case]()
print("right")
