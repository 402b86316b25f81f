"""Reads or writes the files of a benchmark on several threads. It prints two numbers: when it
began, without the start of Python, and its longest call. Both are in ms.

load.py read DIRECTORY
load.py write DIRECTORY FILES BYTES
"""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

THREADS = 16
FILES_IN_DIRECTORY = 100
MIB = 1 << 20


def longest_step(path: str, mode: str, size: int, block: bytes) -> float:
    """A call is a whole small file, or one MiB of a large one."""
    longest, began, done = 0.0, time.monotonic(), 0
    with open(path, mode, buffering=0) as file:
        while done < size:
            count = len(file.read(MIB)) if mode == "rb" else file.write(block[: size - done])
            assert count > 0, f"{path} ends too early"
            done += count
            if done < size:
                longest, began = max(longest, time.monotonic() - began), time.monotonic()
    return max(longest, time.monotonic() - began)


def main() -> None:
    verb, top, *numbers = sys.argv[1:]
    began = time.time()
    with ThreadPoolExecutor(THREADS) as pool:
        if verb == "read":
            paths = (os.path.join(folder, name) for folder, _, names in os.walk(top) for name in names)
            times = pool.map(lambda path: longest_step(path, "rb", os.stat(path).st_size, b""), paths)
        else:
            count, size = map(int, numbers)
            for at in range(0, count, FILES_IN_DIRECTORY):
                os.makedirs(f"{top}/{at // FILES_IN_DIRECTORY}")
            names = (f"{top}/{at // FILES_IN_DIRECTORY}/{at}" for at in range(count))
            times = pool.map(lambda path: longest_step(path, "wb", size, os.urandom(min(size, MIB))), names)
        print(round(1000 * began), round(1000 * max(times)))


main()
