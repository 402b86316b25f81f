"""racing-names.py replace|claim COUNT PATH...: each path is one directory on another mount.

One call is several requests, and other mounts change names between them. Each call must still give
a result that a local disk could give.
"""
import collections, errno, multiprocessing, os, random, sys, time

KIND, COUNT, PATHS = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
FORKS = multiprocessing.get_context("fork")
barrier, turn, failures = FORKS.Barrier(len(PATHS)), FORKS.RawValue("i"), FORKS.SimpleQueue()
wins = FORKS.Array("i", COUNT)


def put(path, text):
    with open(path, "w") as file:
        file.write(text)


def get(path):
    with open(path) as file:
        return file.read()


def replace(rank, top):
    """The first mount replaces a file, a link and a directory. Their names never are missing."""

    def replace_all():
        put(f"{top}/new", "whole")
        os.rename(f"{top}/new", f"{top}/file")
        os.symlink("file", f"{top}/new")
        os.rename(f"{top}/new", f"{top}/link")
        os.mkdir(f"{top}/new")
        os.rename(f"{top}/new", f"{top}/directory")

    def link():
        try:
            os.link(f"{top}/file", f"{top}/link-{rank}")
        except FileNotFoundError:
            return  # A local disk also refuses to link a file that has just lost its last name.
        os.unlink(f"{top}/link-{rank}")

    calls = {
        "open": lambda: get(f"{top}/file") == "whole" or failures.put("open: wrong content"),
        "open by a link": lambda: get(f"{top}/link"),
        "open to write": lambda: os.close(os.open(f"{top}/file", os.O_WRONLY | os.O_CREAT)),
        "stat": lambda: os.stat(f"{top}/file"),
        "chmod": lambda: os.chmod(f"{top}/file", 0o644),
        "listxattr": lambda: os.listxattr(f"{top}/file"),
        "readlink": lambda: os.readlink(f"{top}/link"),
        "listdir": lambda: os.listdir(f"{top}/directory"),
        "link": link,
    }
    if rank == 0:
        replace_all()
    barrier.wait()
    chance = random.Random(rank)
    while turn.value < COUNT:
        name, call = chance.choice(list(calls.items())) if rank else ("replace", replace_all)
        try:
            call()
        except OSError as error:
            failures.put(f"{name}: {errno.errorcode[error.errno]}")
        if rank == 0:
            turn.value += 1


def claim(rank, top):
    """All mounts rename one source to one target, as workers claim a job. Exactly one succeeds."""
    for number in range(COUNT):
        plan = random.Random(number)
        is_directory, has_target, is_cached = plan.random() < 0.3, plan.random() < 0.3, plan.random() < 0.5
        source = f"{top}/{plan.choice(['job', f'job-{number}'])}"
        target = f"{top}/{plan.choice(['', 'taken/'])}claimed-{number}"
        if rank == number % len(PATHS):
            os.makedirs(f"{top}/taken", exist_ok=True)
            for path in [source, target][: 1 + has_target]:
                os.mkdir(path) if is_directory else put(path, "")
        barrier.wait()
        if is_cached:
            os.stat(source), os.path.exists(target)
        barrier.wait()
        time.sleep(random.random() * 0.003)
        try:
            os.rename(source, target)
            with wins.get_lock():
                wins[number] += 1
        except OSError as error:
            if error.errno != errno.ENOENT:
                failures.put(f"rename: {errno.errorcode[error.errno]}")
        barrier.wait()
        if os.path.exists(source) or not os.path.exists(target):
            failures.put("the rename is not visible")
        if rank == 0 and wins[number] != 1:
            failures.put(f"{wins[number]} renames of one {'directory' if is_directory else 'file'} have succeeded")
        barrier.wait()


os.mkdir(PATHS[0])
children = [FORKS.Process(target=globals()[KIND], args=one, daemon=True) for one in enumerate(PATHS)]
for child in children:
    child.start()
counts = collections.Counter()
while any(child.exitcode is None for child in children) or not failures.empty():
    if any(child.exitcode for child in children):
        sys.exit("a process has failed")
    while not failures.empty():
        counts[failures.get()] += 1
    time.sleep(0.1)
print(dict(counts) or "right")
