#!/usr/bin/env python3
"""slow-calls.py MOUNT MOUNT MOUNT: times the slow calls that docs/operating/limits.md lists.

Prints one JSON object for each, with the median of its calls in milliseconds.
"""
import contextlib, itertools, json, multiprocessing, os, statistics, sys, time

CALLS, SECONDS = 200, 2
BLOCK = os.urandom(20_000)


def measure(step, call, prepare=lambda number: number):
    times, end = [], time.monotonic() + SECONDS
    while len(times) < CALLS and time.monotonic() < end:
        argument = prepare(len(times))
        began = time.monotonic()
        call(argument)
        times.append(time.monotonic() - began)
    print(json.dumps({"step": step, "ms": round(statistics.median(times) * 1000, 3)}), flush=True)


def store(path):
    with open(path, "wb", 0) as file:
        file.write(BLOCK)
    return path


@contextlib.contextmanager
def beside(roots, work):
    """A process on each of these mounts calls `work` a hundred times in a second."""
    def repeat(rank, root):
        for number in itertools.count(rank, len(roots)):
            work(root, number)
            time.sleep(0.01)

    processes = [multiprocessing.get_context("fork").Process(target=repeat, args=one) for one in enumerate(roots)]
    for process in processes:
        process.start()
    try:
        time.sleep(0.5)
        yield
    finally:
        for process in processes:
            process.kill()
            process.join()


def paused(_):
    time.sleep(0.02)


def main():
    if len(sys.argv) < 4 or not all(map(os.path.isdir, sys.argv[1:])):
        sys.exit("name three or more mount points of one file system: slow-calls.py MOUNT MOUNT MOUNT")
    # Directories at the top get shards of their own.
    here, *others = roots = [f"{mount}/slow-calls-{os.getpid()}" for mount in sys.argv[1:4]]
    for kind in "spool", "from", "to", "names", "files":
        os.mkdir(f"{here}-{kind}")

    def hand_over(number):
        store(f"{others[0]}-spool/{number}")
        return f"{here}-spool/{number}"

    measure("firstUse", os.stat, hand_over)

    target = os.open(f"{here}-to", os.O_RDONLY)
    measure("syncedRename", lambda path: (os.rename(path, f"{here}-to/{os.path.basename(path)}"), os.fsync(target)),
            lambda number: store(f"{here}-from/{number}"))

    def unlinked(number):
        file = os.open(store(f"{here}-spool/gone{number}"), os.O_RDONLY)
        os.stat(f"{others[0]}-spool/gone{number}")
        os.unlink(f"{here}-spool/gone{number}")
        return file

    measure("closeUnlinked", os.close, unlinked)

    with beside(others, lambda root, number: store(f"{root}-names/{number}")):
        measure("statBusyDirectory", lambda _: os.stat(f"{here}-names"), paused)

    sparse = os.open(f"{here}-files/sparse", os.O_CREAT | os.O_WRONLY)
    measure("statSparse", lambda _: os.fstat(sparse), lambda number: os.pwrite(sparse, BLOCK, number + 1 << 20))
    measure("statfs", lambda _: os.statvfs(here + "-files"), lambda number: store(f"{here}-files/{number}"))

    store(f"{here}-files/shared")
    shared = {root: os.open(f"{root}-files/shared", os.O_WRONLY) for root in roots[1:]}
    with beside(others, lambda root, number: os.pwrite(shared[root], BLOCK, number * len(BLOCK))):
        measure("statBusyFile", lambda _: os.stat(f"{here}-files/shared"), paused)


if __name__ == "__main__":
    main()
