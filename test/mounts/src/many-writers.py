"""many-writers.py directory|file COUNT PATH...: each path is one directory on another mount.

A process for each mount publishes in shared memory how far it has come. The others check at once
that they see this, without a sync or a close in between.
"""
import multiprocessing, os, sys
from contextlib import suppress

COUNT, PATHS = int(sys.argv[2]), sys.argv[3:]
RANKS = len(PATHS)
RECORD_BYTES = 47_008
FORKS = multiprocessing.get_context("fork")
reached, wins = FORKS.Array("i", RANKS), FORKS.Array("i", RANKS)
barrier = FORKS.Barrier(RANKS)


def same(what, found, wanted):
    assert found == wanted, f"{what}: {found!r:.200} instead of {wanted!r:.200}"


def together(rank, change, check, period=3):
    """Calls change(step), and now and then check(other rank, the last step that it has done)."""
    barrier.wait()
    reached[rank] = -1
    barrier.wait()
    for step in range(COUNT):
        change(step)
        reached[rank] = step
        other = (rank + 1 + step // period) % RANKS
        if step % period == period - 1 and reached[other] >= 0:
            check(other, reached[other])
        # No mount may finish within one turn.
        if step % 10 == 0:
            barrier.wait()
    barrier.wait()


def put(path, text):
    with open(path, "x") as file:
        file.write(text)


def get(path):
    with open(path) as file:
        return file.read()


def directory(rank, top):
    def listed(wanted):
        same("the listing differs in", set(os.listdir(top)) ^ set(wanted), set())

    def race(step):
        with suppress(FileExistsError):
            put(f"{top}/lock{step}", "")
            wins[rank] += 1

    def move(step):
        os.rename(f"{top}/{(rank + 1) % RANKS}-{step}", f"{top}/folder{step % RANKS}/{rank}-{step}")
        os.link(f"{top}/folder{step % RANKS}/{rank}-{step}", f"{top}/link{rank}-{step}")

    def moved(other, step):
        same("the old name", os.path.exists(f"{top}/{(other + 1) % RANKS}-{step}"), False)
        same("links", os.stat(f"{top}/link{other}-{step}").st_nlink, 2)

    def unlinked(other, step):
        name = f"{(other + 2) % RANKS}-{step}"
        same("a deleted name", os.path.exists(f"{top}/link{name}"), False)
        same("links", os.stat(f"{top}/folder{step % RANKS}/{name}").st_nlink, 1)

    together(rank, lambda step: put(f"{top}/{rank}-{step}", f"{rank} {step}"),
             lambda other, step: same("a new file", get(f"{top}/{other}-{step}"), f"{other} {step}"))
    listed(f"{other}-{step}" for other in range(RANKS) for step in range(COUNT))
    together(rank, race, lambda _, step: os.stat(f"{top}/lock{step}"))
    same("winners of O_EXCL", sum(wins), COUNT)
    os.mkdir(f"{top}/folder{rank}")
    made_ns = os.stat(f"{top}/folder{rank}").st_mtime_ns
    together(rank, move, moved)
    together(rank, lambda step: os.unlink(f"{top}/link{(rank + 2) % RANKS}-{step}"), unlinked)
    same("links of the directory", os.stat(top).st_nlink, 2 + RANKS)
    same("the directory is newer", os.stat(top).st_mtime_ns > made_ns, True)
    listed([*(f"lock{step}" for step in range(COUNT)), *(f"folder{other}" for other in range(RANKS))])


def file(rank, top):
    def record(other, step):
        return f"{version} {other:3} {step:9}\n".encode() * (RECORD_BYTES // 16)

    def offset(other, step):
        return (step * RANKS + (other + version) % RANKS) * RECORD_BYTES

    def written(other, step):
        same("a record", os.pread(data, RECORD_BYTES, offset(other, step)), record(other, step))

    data = os.open(f"{top}/data", os.O_RDWR | os.O_CREAT)
    # The second version replaces the records of a neighbour, and the third follows a truncate.
    for version in range(3):
        barrier.wait()
        if version == 2 and rank == 0:
            os.ftruncate(data, 0)
        together(rank, lambda step: os.pwrite(data, record(rank, step), offset(rank, step)), written, 13)
        same("the size", os.fstat(data).st_size, COUNT * RANKS * RECORD_BYTES)
        for step in range(COUNT):
            written((rank + 1) % RANKS, step)
    os.fsync(data)
    log = os.open(f"{top}/log", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    together(rank, lambda step: os.write(log, f"{rank}-{step}\n".encode()),
             lambda other, step: same("an append", f"{other}-{step}" in get(f"{top}/log").split(), True), 13)
    own = [line for line in get(f"{top}/log").split() if line.startswith(f"{rank}-")]
    same("the appends", own, [f"{rank}-{step}" for step in range(COUNT)])


def work(rank):
    try:
        {"directory": directory, "file": file}[sys.argv[1]](rank, PATHS[rank])
    except BaseException:
        barrier.abort()
        raise


os.mkdir(PATHS[0])
processes = [FORKS.Process(target=work, args=(rank,), name=path) for rank, path in enumerate(PATHS)]
for process in processes:
    process.start()
for process in processes:
    process.join()
sys.exit(any(process.exitcode for process in processes))
