"""Programs that use a mount while its cluster is in trouble. Any error ends them.

load.py run KIND PLACE LOG STOP     takes numbered steps in PLACE until the file STOP exists
load.py verify KIND PLACE LOG       checks what the steps in LOG have written

A line of LOG has the duration of one step in milliseconds. The step has synced its data.
"""
import os
import random
import subprocess
import sys
import time

action, kind, place, log_path, *stop = sys.argv[1:]
is_long = os.environ.get("CFS_LONG") == "1"
mebibyte = 1 << 20
noise = random.Random(1).randbytes(5 * mebibyte)


class Files:
    def __init__(self, sizes, pause_seconds):
        self.sizes = sizes
        self.pause_seconds = pause_seconds

    def file(self, number):
        begin = number * 4099 % mebibyte
        content = noise[begin : begin + self.sizes[number % len(self.sizes)]]
        return os.path.join(f"{place}-{number // 50}", str(number)), content

    def step(self, number):
        path, content = self.file(number)
        if number % 50 == 0:
            os.mkdir(os.path.dirname(path))
        with open(f"{path}.new", "xb") as file:
            file.write(content)
            file.flush()
            os.rename(f"{path}.new", path)
            os.fsync(file)

    def verify(self, number):
        path, content = self.file(number)
        with open(path, "rb") as file:
            assert file.read() == content, f"{path} has other bytes"


class Reread(Files):
    """Reads an older file from the servers after each write."""

    def step(self, number):
        super().step(number)
        older = random.randint(0, number)
        with open(self.file(older)[0], "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.verify(older)


class Clones:
    pause_seconds = 0.5 if is_long else 1
    origin = f"{log_path}.origin"

    def step(self, number):
        if number == 0:
            os.mkdir(self.origin)
            for at in range(50 if is_long else 14):
                with open(os.path.join(self.origin, str(at)), "w") as file:
                    file.write(noise[at * 5000 : at * 5500].hex())
            for command in ("init -q", "add .", "-c user.name=test -c user.email=test@example.org commit -qm all"):
                subprocess.check_call(["git", "-C", self.origin, *command.split()])
        subprocess.check_call(["git", "clone", "-q", f"file://{self.origin}", f"{place}-{number}"])
        subprocess.check_call(["sync", f"{place}-{number}"])

    def verify(self, number):
        subprocess.check_call(["git", "-C", f"{place}-{number}", "fsck", "--full"])
        subprocess.check_call(["diff", "-r", "-x", ".git", self.origin, f"{place}-{number}"], stdout=sys.stderr)


program = {
    "large": Reread([4 * mebibyte], 0.2 if is_long else 1),
    "bulk": Files([mebibyte], 0.3),
    "small": Files([100, 4096, 6000, 30_000], 0.01 if is_long else 0.05),
    "reread": Reread([6000, 100_000], 0.05),
    "clone": Clones(),
}[kind]
if action == "verify":
    with open(log_path) as log:
        for number, _ in enumerate(log):
            program.verify(number)
else:
    with open(log_path, "a", buffering=1) as log:
        number = 0
        while not os.path.exists(stop[0]):
            begin = time.monotonic()
            program.step(number)
            print(f"{(time.monotonic() - begin) * 1000:.1f}", file=log)
            number += 1
            time.sleep(program.pause_seconds)
