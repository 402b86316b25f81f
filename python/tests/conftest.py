"""One real server for all tests. CFS_PROGRAM names the program; test/python sets it."""

import contextlib
import json
import multiprocessing
import os
import shutil
import signal
import subprocess
import tempfile
import time
import traceback
import uuid
from pathlib import Path

import fsspec
import pytest


class Server:
    def __init__(self, base):
        self.base, self.address = base, f"127.0.0.1:{os.environ['CFS_TEST_PORT']}"
        (base / "drive").mkdir()
        self.start("init")

    def start(self, verb="start"):
        words = ["server", verb, "--data", self.base / "drive", "--listen", self.address, "--http", "127.0.0.1:0"]
        with open(self.base / "log", "ab") as log:
            self.process = subprocess.Popen(
                [os.environ["CFS_PROGRAM"], *words, "--json"], stdout=subprocess.PIPE, stderr=log
            )
        assert self.process.stdout.readline(), (self.base / "log").read_text()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def admin(self, *words):
        command = [os.environ["CFS_PROGRAM"], "admin", *words, "--server", self.address, "--json"]
        return json.loads(subprocess.check_output(command))


@pytest.fixture(scope="session")
def server():
    base = Path(tempfile.mkdtemp(prefix="cfs-python-"))
    base.chmod(0o1777)
    os.environ.update(HOME=str(base), TMPDIR=str(base))
    started = Server(base)
    yield started
    started.kill()
    shutil.rmtree(base, ignore_errors=True)


@pytest.fixture(scope="session")
def fs(server):
    return fsspec.filesystem("cfs", server=server.address)


@pytest.fixture(scope="session")
def other(server):
    """A second client, with its own agent and a disk cache."""
    return fsspec.filesystem("cfs", server=server.address, cache_dir=server.base / "cache", cache_size="64M")


@pytest.fixture
def top(fs):
    path = f"/{uuid.uuid4().hex}"
    fs.mkdir(path)
    return path


def agent_of(fs):
    return fs._client.call({"call": "ping"})


def until(condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def has_ended(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return "(zombie)" in Path(f"/proc/{pid}/status").read_text()
    return True


def kill(pid):
    os.kill(pid, signal.SIGKILL)
    until(lambda: has_ended(pid))


def in_child(work):
    """Returns what `work` returns in a forked process."""
    reader, writer = multiprocessing.Pipe(duplex=False)
    if (pid := os.fork()) == 0:
        try:
            signal.alarm(150)
            writer.send((work(), None))
        except BaseException:
            writer.send((None, traceback.format_exc()))
        finally:
            os._exit(0)
    writer.close()
    result, failure = reader.recv()
    os.waitpid(pid, 0)
    assert failure is None, failure
    return result
