#!/usr/bin/env python3
"""shared-work.py MOUNT MOUNT...: chunk R, with files that mounts share and with real programs.

Prints one JSON object for each step, as run-workloads.sh does. A step that fails prints its reason
in place of a figure, and makes the exit code 1. README.md explains the steps and the variables.
"""
import itertools, json, multiprocessing, os, re, shutil, sqlite3, subprocess, sys, tempfile, time
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path

SECONDS = float(os.environ.get("SECONDS_R", 4))
WANTED = os.environ.get("STEPS_R", "").split()
GIT_TREE = os.environ.get("GIT_TREE", "/usr/include/linux")
PG_SCALE = os.environ.get("PG_SCALE", "4")
# The first two are the sizes of ior-hard and mdtest-hard in IO500. Neither fills whole blocks.
RECORD_BYTES = 47_008
SMALL_BYTES = 3_901
OBJECT_BYTES = 20_000
RECORDS_MAX = 12_000  # of all mounts together
FAN_OUT = 64
RANDOM = os.urandom(8 << 20)
COSTS = {}  # of the step that has just run
ROOTS = [f"{os.path.abspath(mount)}/shared-work-{os.getpid()}" for mount in sys.argv[1:]]


def payload(key, size):
    """Bytes that do not compress, and that a reader in another process can check."""
    offset = key * 65_537 % (len(RANDOM) - size)
    return RANDOM[offset:offset + size]


def store(path, data):
    with open(path, "wb", 0) as file:
        if file.write(data) != len(data):
            raise OSError(f"{path} took only a part of a write")


def verify(path, data):
    with open(path, "rb") as file:
        if file.read() != data:
            raise OSError(f"{path} has wrong bytes")


class Window:
    """Yields 0, 1, 2 and so on for the time of one step, and counts and times the turns that were done."""

    def __init__(self, limit=None):
        self.limit = limit
        self.count = 0
        self.longest = 0

    def lap(self):
        """Ends one call, and begins the next one."""
        now = time.monotonic()
        self.longest, self.last = max(self.longest, now - self.last), now

    def __iter__(self):
        began = self.last = time.monotonic()
        for number in itertools.islice(itertools.count(), self.limit):
            yield number
            self.count += 1
            self.lap()
            if self.last - began >= SECONDS:
                break
        self.rate = self.count / (time.monotonic() - began)


def note_longest(*windows):
    COSTS["maxms"] = round(max(window.longest for window in windows) * 1e3, 1)


def system_seconds():
    """The CPU time of all processes in the network namespace NETNS: servers and mounts."""
    ticks = 0
    for pid in execute("ip", "netns", "pids", os.environ["NETNS"]).split():
        with suppress(FileNotFoundError, ProcessLookupError):
            ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def records(root, owner, window, writes):
    """The records of all owners alternate in one file."""
    with open(os.open(f"{root}/records", os.O_WRONLY if writes else os.O_RDONLY), "wb" if writes else "rb", 0) as file:
        for number in window:
            slot = number * len(ROOTS) + owner
            data = payload(slot, RECORD_BYTES)
            if writes:
                os.pwrite(file.fileno(), data, slot * RECORD_BYTES)
            elif os.pread(file.fileno(), RECORD_BYTES, slot * RECORD_BYTES) != data:
                raise OSError(f"record {slot} has wrong bytes")
        if writes:
            os.fsync(file.fileno())
            window.lap()
    return window


def small_files(root, owner, window, verb):
    for number in window:
        key = number * len(ROOTS) + owner
        path = f"{root}/common/{key}"
        if verb == "create":
            store(path, payload(key, SMALL_BYTES))
        elif verb == "read":
            verify(path, payload(key, SMALL_BYTES))
        elif verb == "delete":
            os.unlink(path)
        elif os.stat(path).st_size != SMALL_BYTES:
            raise OSError(f"{path} has a wrong size")
    return window


def together(work, limits, shift):
    """Runs a process for each owner, `shift` mounts away from its own. Returns counts and rate."""
    owners = range(len(ROOTS))
    roots = [ROOTS[(owner - shift) % len(ROOTS)] for owner in owners]
    # Only forked processes have the same RANDOM.
    with ProcessPoolExecutor(len(ROOTS), multiprocessing.get_context("fork")) as pool:
        pool.submit(int).result()  # starts the processes before the clock
        used = system_seconds() if "NETNS" in os.environ else None
        began = time.monotonic()
        windows = list(pool.map(work, roots, owners, map(Window, limits)))
        counts = [window.count for window in windows]
        rate = sum(counts) / (time.monotonic() - began)
        note_longest(*windows)
        if used is not None:
            COSTS["cpuUs"] = round((system_seconds() - used) * 1e6 / sum(counts))
        return counts, rate


def execute(*words, **options):
    ended = subprocess.run(words, cwd="/", text=True, timeout=300, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
    if ended.returncode != 0:
        raise OSError(f"{words[0]}: {ended.stdout.strip()}")
    return ended.stdout


def one_file():
    store(f"{ROOTS[0]}/records", b"")
    counts, rate = together(partial(records, writes=True), [RECORDS_MAX // len(ROOTS)] * len(ROOTS), 0)
    yield rate * RECORD_BYTES / 1e6
    _, rate = together(partial(records, writes=False), counts, 1)
    yield rate * RECORD_BYTES / 1e6


def one_directory():
    """Each step meets a file on a mount that has not cached it."""
    os.mkdir(f"{ROOTS[0]}/common")
    counts, rate = together(partial(small_files, verb="create"), [None] * len(ROOTS), 0)
    yield rate
    for shift, verb in enumerate(["stat", "read", "delete"], 1):
        yield together(partial(small_files, verb=verb), counts, shift)[1]


def producer_and_consumer():
    outbox, inbox = (f"{root}/spool" for root in ROOTS[:2])
    os.mkdir(outbox)
    for key in (window := Window()):
        data = payload(key, OBJECT_BYTES)
        store(f"{outbox}/{key}", data)
        verify(f"{inbox}/{key}", data)
        os.unlink(f"{inbox}/{key}")
    note_longest(window)
    yield window.rate


def renames_and_links():
    """Both calls cross directories, which can lie on different servers."""
    root = ROOTS[0]
    for directory in ["staging", "links", *range(FAN_OUT)]:
        os.mkdir(f"{root}/{directory}")
    for key in (published := Window()):
        store(f"{root}/staging/{key}", payload(key, OBJECT_BYTES))
        os.rename(f"{root}/staging/{key}", f"{root}/{key % FAN_OUT}/{key}")
    note_longest(published)
    yield published.rate
    for key in (linked := Window(published.count)):
        os.link(f"{root}/{key % FAN_OUT}/{key}", f"{root}/links/{key}")
    note_longest(linked)
    yield linked.rate


def checkout():
    def git(directory, *words):
        began = time.monotonic()
        # Without HOME, the user's hooks and settings do not count.
        execute("git", "-C", directory, *words, env={"PATH": os.environ["PATH"]})
        return time.monotonic() - began

    with tempfile.TemporaryDirectory() as origin:
        git(origin, "init")
        shutil.copytree(GIT_TREE, f"{origin}/tree")
        git(origin, "add", "tree")
        git(origin, "-c", "user.name=bench", "-c", "user.email=bench@localhost", "commit", "--message=tree")
        yield git("/", "clone", f"file://{origin}", f"{ROOTS[0]}/checkout")
    yield git(f"{ROOTS[1]}/checkout", "status")


def sqlite_commits():
    with closing(sqlite3.connect(f"{ROOTS[0]}/events.sqlite")) as connection:
        connection.execute("CREATE TABLE events (id INTEGER, body BLOB)")
        for key in (window := Window()):
            with connection:
                connection.execute("INSERT INTO events VALUES (?, ?)", (key, payload(key, 200)))
    note_longest(window)
    yield window.rate


def pgbench():
    """The server has only a Unix socket in a private folder, so it meets no other PostgreSQL."""
    versions = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
    if not versions:
        raise OSError("PostgreSQL is missing; install the package postgresql")
    with ExitStack() as cleanup:
        private = cleanup.enter_context(tempfile.TemporaryDirectory())
        places = {"PGDATA": f"{ROOTS[0]}/pgdata", "PGHOST": private}
        execute("install", "-d", "-m", "700", "-o", "postgres", "-g", "postgres", *places.values())
        tool = partial(execute, user="postgres", group="postgres", env={**places, "PATH": str(versions[-1].parent)})
        tool("initdb", "--no-sync")
        tool("pg_ctl", "start", f"--log={private}/server.log", f"--options=-h '' -k {private}")
        cleanup.callback(tool, "pg_ctl", "stop", "--mode=immediate")
        tool("pgbench", "--initialize", f"--scale={PG_SCALE}")
        summary = tool("pgbench", "--client=4", f"--time={max(1, round(2 * SECONDS))}", "--log", f"--log-prefix={private}/calls")
        # The third field of a line is the time of its transaction, in µs.
        COSTS["maxms"] = max(int(line.split()[2]) for log in Path(private).glob("calls.*") for line in log.read_text().splitlines()) / 1e3
    yield float(re.findall(r"^tps = (\S+)", summary, re.MULTILINE)[0])


# Each workload yields the figures of its steps, in this order.
WORKLOADS = [
    (one_file, "MBps", "H1write H2read"),
    (one_directory, "ops", "H3create H4stat H5read H6delete"),
    (producer_and_consumer, "ops", "H7handOver"),
    (renames_and_links, "ops", "P1publish P2link"),
    (checkout, "secs", "P3gitClone P4gitStatus"),
    (sqlite_commits, "ops", "P5sqlite"),
    (pgbench, "ops", "P6postgres"),
]


def main():
    if len(ROOTS) < 2 or not all(map(os.path.isdir, sys.argv[1:])):
        sys.exit("name two or more mount points of one file system: shared-work.py MOUNT MOUNT...")
    known = [step[:2] for _, _, names in WORKLOADS for step in names.split()]
    if not set(WANTED) <= set(known):
        sys.exit(f"STEPS_R takes only these: {' '.join(known)}")
    os.umask(0o022)
    os.mkdir(ROOTS[0])
    exit_code = 0
    for workload, unit, names in WORKLOADS:
        steps = names.split()
        # A step needs those before it in its workload.
        while WANTED and steps and steps[-1][:2] not in WANTED:
            steps.pop()
        try:
            for figure in itertools.islice(workload(), len(steps)):
                print(json.dumps({"step": steps.pop(0), unit: round(figure, 4), **COSTS}), flush=True)
                COSTS.clear()
        except (OSError, sqlite3.Error, subprocess.TimeoutExpired) as reason:
            exit_code = 1
            for step in steps:
                print(json.dumps({"step": step, "failed": str(reason)}), flush=True)
    sys.exit(exit_code)


if __name__ == "__main__":
    main()
