"""Forks, threads, workers, other users, and the start and end of an agent. Needs root."""

import errno
import multiprocessing
import os
import random
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import agent_of, has_ended, in_child, kill, until

from cfs_fsspec import CfsFileSystem
from cfs_fsspec._connection import AgentLost, Connection


def test_forks_while_threads_are_in_calls(fs, top):
    path, data, stop = f"{top}/f", os.urandom(3 << 20), threading.Event()
    fs.pipe(path, data)

    def read(file):
        file.seek(0)
        assert file.read() == fs.cat(path) == data
        return agent_of(fs)

    def keep_reading(file):
        while not stop.is_set():
            read(file)

    files = [fs.open(path) for _ in range(3)]
    with ThreadPoolExecutor() as pool:
        running = pool.map(keep_reading, files)
        try:
            assert {in_child(lambda: read(files[0])) for _ in range(10)} == {agent_of(fs)}
        finally:
            stop.set()
        list(running)
    assert all(connection._window is not None for connection in fs._client._idle)


def test_a_child_does_not_write_the_buffer_of_its_parent(fs, top):
    with fs.open(f"{top}/log", "ab") as file:
        file.write(b"once")
        assert in_child(lambda: pytest.raises(OSError, file.write, b"x").value.errno) == errno.EBADF
        in_child(file.close)
    assert fs.cat(f"{top}/log") == b"once"


@pytest.mark.parametrize("method", ["spawn", "forkserver"])
def test_pickled_workers_share_the_agent(fs, method):
    with multiprocessing.get_context(method).Pool(2) as pool:
        assert pool.map(agent_of, [fs] * 4) == [agent_of(fs)] * 4


def test_an_interrupted_call_leaves_the_open_files(fs, top):
    fs.pipe(f"{top}/f", b"kept")
    with fs.open(f"{top}/f") as file:
        fs.rm(f"{top}/f")
        fs._client._idle.clear()
        events = fs.changes(top)
        before = signal.signal(signal.SIGALRM, signal.default_int_handler)
        with pytest.raises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.1)
            list(events)
        signal.signal(signal.SIGALRM, before)
        assert file.read() == b"kept"


def test_programs_start_one_agent_which_ends_after_the_last(server, fs, top, tmp_path):
    script = f"""if True:
        import fsspec, sys
        fs = fsspec.filesystem("cfs")
        unclosed = fs.open("{top}/log", "ab")
        unclosed.write(b"x")
        print(fs._client.call({{"call": "ping"}}), flush=True)
        sys.stdin.read()"""
    # Too long for the address of a socket.
    (directory := tmp_path / ("long" * 30)).mkdir()
    env = {**os.environ, "TMPDIR": str(directory), "CFS_SERVER": server.address}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    programs = [subprocess.Popen([sys.executable, "-c", script], env=env, **pipes) for _ in range(4)]
    (pid,) = {int(program.stdout.readline()) for program in programs}
    programs[-1].kill()
    for program in programs:
        program.communicate()
    until(lambda: has_ended(pid))
    assert [path.name for path in directory.glob("*/*")] == ["lock"]
    assert fs.cat(f"{top}/log") == b"xxx"


def test_a_user_with_a_token_and_without_shared_memory(server, fs, top):
    uid, data = 100_000 + os.getpid(), os.urandom(3 << 20)
    token = server.admin("token", "create", "--client")["token"]
    fs.pipe(f"{top}/secret", b"root's")
    fs.chmod(f"{top}/secret", 0o600)
    fs.chmod(top, 0o777)
    # cfs keeps no changes in a directory of another user.
    (kept := Path(f"/dev/shm/cfs-{uid}")).mkdir()

    def work():
        # After this, the kernel also closes /proc/PID/fd to the agent.
        os.setgroups([])
        os.setgid(uid)
        os.setuid(uid)
        os.umask(0o027)
        os.mkdir(home := f"{server.base}/user")
        os.environ["HOME"] = home
        with pytest.raises(OSError, match="certificate"):
            fs.cat(f"{top}/secret")
        own = CfsFileSystem(token=token)
        with pytest.raises(PermissionError):
            own.cat(f"{top}/secret")
        with own.open(f"{top}/own", "wb") as file:
            pid = agent_of(own)
            assert token not in Path(f"/proc/{pid}/cmdline").read_text() + Path(f"/proc/{pid}/environ").read_text()
            file.write(data)
            kill(pid)
        assert own.cat(f"{top}/own") == data
        assert own._client._idle[-1]._window is None

    try:
        in_child(work)
    finally:
        shutil.rmtree(kept)
    assert [fs.info(f"{top}/own")[key] for key in ("uid", "mode")] == [uid, 0o100640]


def test_an_agent_refuses_other_credentials(fs):
    agent, settings = fs._client._agent, fs._client._settings

    def greet(**changed):
        agent.connect().greet({"owner": "test", "settings": {**settings, **changed}}, wants_window=False)

    def with_other_groups():
        os.setgroups([4711])
        pytest.raises(PermissionError, greet).match("other groups")

    greet()
    pytest.raises(PermissionError, greet, token="another").match("token")
    in_child(with_other_groups)


def test_mistakes_name_the_next_step(server, monkeypatch, tmp_path):
    def fails(text, address=server.address, **options):
        pytest.raises((OSError, TypeError), CfsFileSystem, address, skip_instance_cache=True, **options).match(text)

    fails("no option 'tokn'", tokn="x")
    fails("add cache_dir", cache_size="1G")
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        fails(f"Errno {errno.EHOSTUNREACH}", f"127.0.0.1:{unused.getsockname()[1]}")
    monkeypatch.setenv("CFS_PROGRAM", str(tmp_path / "cfs"))
    fails("add it to PATH")
    (tmp_path / "cfs").write_text("#!/bin/sh\necho unknown command >&2")
    (tmp_path / "cfs").chmod(0o755)
    fails("ends with: unknown command")
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "cfs-agent-0").mkdir()
    (tmp_path / "cfs-agent-0").chmod(0o777)
    fails("other users can enter")


def test_odd_values_do_not_end_the_agent(fs, top):
    chance, pid = random.Random(1), agent_of(fs)
    values = [None, True, -1, 0, 2**53 - 1, 0.5, "", "\0", "\ud800", "x" * 300, [], [[]], {}]
    calls = ["open", "read", "write", "truncate", "size", "sync", "cat", "stat", "list", "mkdir", "chmod", "changes"]
    with fs.open(f"{top}/f", "w+b") as file:
        connection = fs._client._idle.pop()
        for _ in range(1000):
            request = file._request(chance.choice(calls), start=0, end=9, size=3, mode=0o644, flags="r", follows=False)
            request.update(paths=[top], ranges=[[file.path, chance.choice(values), 9]], since="no position")
            request[chance.choice([*request, "note"])] = chance.choice(values)
            connection.send(request, memoryview(b"abc"))
            while not connection.receive()[0].keys() & {"done", "error"}:
                connection.send({"call": "next"})
    assert agent_of(fs) == pid


def test_a_damaged_reply_is_an_error():
    chance, outcomes = random.Random(1), set()
    for _ in range(3000):
        frame = bytearray(struct.pack("<III", 10, 3, 0) + b'{"done":1}abc')
        frame[chance.randrange(len(frame))] = chance.randrange(256)
        ours, theirs = socket.socketpair()
        with theirs:
            theirs.sendall(frame)
        try:
            outcomes.add(type(Connection(ours).receive()[0]))
        except Exception as error:
            outcomes.add(type(error))
    assert outcomes == {dict, AgentLost, OSError}
