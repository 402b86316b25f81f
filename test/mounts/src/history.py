"""history.py ROLE SEED WRITER PLACE LOG STOP: random calls in PLACE, each with its times in LOG, until the file STOP exists.

ROLE: files (their content), names (of one directory) or locks. WRITER: 0 to 3, another one for each process of a role, so that each value is
written once. The calls are inputs of packages/testkit/src/sim/mount/mount-model.ts. A line of LOG is a call or an answer:
{"at": nanoseconds of CLOCK_MONOTONIC, "call": input} or {"at": nanoseconds, "answer": output}.
"""
import fcntl
import json
import os
import random
import sys
import time

role, seed, writer, place, log_path, stop = sys.argv[1:]
luck = random.Random(f"{seed} {writer}")
writers = 4
record_bytes = 128
# All records lie in one page: the kernel fills that at once.
records_max = 24
file_count = 2
name_count = 4
think_seconds = 0.002
kept_seconds = 0.005
log = os.open(log_path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
values = iter(range(int(writer) + writers, 1 << 16, writers))


def note(kind, what):
    at = time.monotonic_ns()
    os.write(log, f"{json.dumps({'at': at, kind: what})}\n".encode())


def act(work, **call):
    """What is missing in the log stands for: nobody knows whether it happened."""
    note("call", call)
    output = work(call)
    note("answer", output)
    return output


class Files:
    """Opens the file for each call: one that was opened before others used it can be read to an old end (docs/operating/limits.md)."""

    def work(self, call):
        kind = call["kind"]
        path = os.path.join(place, "files", str(call["file"]))
        if kind == "cut":
            os.truncate(path, call["count"] * record_bytes)
            return "done"
        file = os.open(path, os.O_RDONLY if kind in ("read", "size") else os.O_WRONLY | (os.O_APPEND if kind == "append" else 0))
        try:
            if kind == "read":
                return self.records(os.read(file, 1 << 20))
            if kind == "size":
                return os.fstat(file).st_size / record_bytes
            if kind == "sync":
                os.fsync(file)
            else:
                record = call["value"].to_bytes(4, "little") * (record_bytes // 4)
                assert os.pwrite(file, record, call.get("at", 0) * record_bytes) == record_bytes
            return "done"
        finally:
            os.close(file)

    @staticmethod
    def records(content):
        """Their values; -1 is a record that nobody wrote."""
        records = [content[begin : begin + record_bytes] for begin in range(0, len(content), record_bytes)]
        return [int.from_bytes(record[:4], "little") if record == record[:4] * (record_bytes // 4) else -1 for record in records]

    def step(self):
        file = luck.randrange(file_count)
        kind = luck.choice(["append", "append", "append", "put", "cut", "read", "read", "read", "size", "sync"])
        call = {"kind": kind, "file": file}
        if kind in ("append", "put"):
            call["value"] = next(values)
        if kind == "put":
            call["at"] = luck.randrange(8)
        if kind == "cut":
            call["count"] = luck.choice([0, luck.randrange(8)])
        output = act(self.work, **call)
        if kind == "read" and len(output) > records_max:
            act(self.work, kind="cut", file=file, count=0)

    def end(self):
        for file in range(file_count):
            act(self.work, kind="read", file=file)


class Names:
    """The value of a file is its owner: it is there from the first moment."""

    def __init__(self):
        self.folder = os.path.join(place, "names")
        self.open = os.open(self.folder, os.O_RDONLY)

    def work(self, call):
        kind = call["kind"]
        path = os.path.join(self.folder, str(call.get("name")))
        try:
            if kind == "list":
                return [int(name) for name in os.listdir(self.folder)]
            if kind == "lookup":
                return os.stat(path).st_uid
            if kind == "create":
                os.seteuid(call["value"])
                try:
                    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644))
                finally:
                    os.seteuid(0)
            elif kind == "unlink":
                os.unlink(path)
            elif kind == "rename":
                os.rename(path, os.path.join(self.folder, str(call["to"])))
            else:
                os.fsync(self.open)
            return "done"
        except FileNotFoundError:
            return 0 if kind == "lookup" else "missing"
        except FileExistsError:
            return "exists"

    def step(self):
        kind = luck.choice(["create", "create", "create", "unlink", "rename", "lookup", "lookup", "lookup", "list", "sync"])
        # The kernel answers a rename by itself when another mount has just made the same one (docs/operating/limits.md).
        if kind == "rename" and writer != "0":
            kind = "unlink"
        name = luck.randrange(name_count)
        call = {"kind": kind}
        if kind not in ("list", "sync"):
            call["name"] = name
        if kind == "create":
            call["value"] = next(values)
        if kind == "rename":
            call["to"] = (name + luck.randrange(1, name_count)) % name_count
        act(self.work, **call)

    def end(self):
        for name in range(name_count):
            act(self.work, kind="lookup", name=name)


class Locks:
    def __init__(self):
        self.files = [os.open(os.path.join(place, "files", str(file)), os.O_RDWR) for file in range(file_count)]

    def work(self, call):
        file = self.files[call["file"]]
        how = fcntl.LOCK_UN if call["kind"] == "unlock" else fcntl.LOCK_EX if call["type"] == "write" else fcntl.LOCK_SH
        if call["kind"] == "lock" and not call["waits"]:
            how |= fcntl.LOCK_NB
        try:
            if call["range"] == "whole":
                fcntl.flock(file, how)
            else:
                fcntl.lockf(file, how, call["end"] - call["begin"] + 1, call["begin"])
            return True
        except BlockingIOError:
            return False

    def step(self):
        begin = luck.randrange(10)
        lock = {
            "file": luck.randrange(file_count),
            "range": luck.choice(["whole", "range"]),
            "type": luck.choice(["write", "write", "read"]),
            "begin": begin,
            "end": begin + luck.randrange(10),
            "waits": luck.random() < 0.7,
        }
        if act(self.work, kind="lock", **lock):
            time.sleep(luck.expovariate(1 / kept_seconds))
            act(self.work, kind="unlock", **lock)

    def end(self):
        pass


user = {"files": Files, "names": Names, "locks": Locks}[role]()
while not os.path.exists(stop):
    time.sleep(luck.expovariate(1 / think_seconds))
    user.step()
user.end()
