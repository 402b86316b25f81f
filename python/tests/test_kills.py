"""A killed agent or server is a pause: nothing is lost, and nothing happens twice."""

import errno
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest
from conftest import agent_of, kill

from cfs_fsspec._client import Client
from cfs_fsspec._connection import AgentLost, Connection


def cut_off(fs, calls, moment, meanwhile=lambda: None):
    """Holds each call at a moment, kills the agent once, and returns the results of the calls.

    "note": the first note has arrived. "part": so has the first part. "done": the reply gets lost.
    """
    pid, state, send, receive = agent_of(fs), threading.local(), Connection.send, Connection.receive
    barrier = threading.Barrier(len(calls), lambda: (kill(pid), meanwhile()), timeout=90)

    def hold():
        state.is_armed = False
        barrier.wait()
        raise AgentLost

    def sending(connection, message, *payload):
        if getattr(state, "is_armed", False) and message["call"] == "next":
            if moment == "note":
                hold()
            state.has_begun = True
        send(connection, message, *payload)

    def receiving(connection):
        reply = receive(connection)
        if getattr(state, "is_armed", False) and state.has_begun and (moment == "part" or "done" in reply[0]):
            hold()
        return reply

    def run(call):
        state.is_armed, state.has_begun = True, False
        result = call()
        assert not state.is_armed
        return result

    with pytest.MonkeyPatch.context() as patch, ThreadPoolExecutor(len(calls)) as pool:
        patch.setattr(Connection, "send", sending)
        patch.setattr(Connection, "receive", receiving)
        return list(pool.map(run, calls))


@pytest.mark.filterwarnings("ignore:cfs agent restarted")
@pytest.mark.parametrize("moment", ["note", "done"])
def test_each_change_happens_once(fs, other, top, moment):
    fs.pipe({f"{top}/{name}": name.encode() for name in ["moved", "removed", "tree/a", "source/a", "log"]})
    fs.create_snapshot(top, "old")
    log = fs.open(f"{top}/log", "ab")
    log.write(b"log")
    calls = [
        lambda: fs.mv(f"{top}/moved", f"{top}/target"),
        lambda: fs.rm([f"{top}/removed", f"{top}/tree"], recursive=True),
        lambda: fs.mkdir(f"{top}/made"),
        lambda: fs.pipe_file(f"{top}/only", b"only", mode="create"),
        lambda: fs.clone(f"{top}/source", f"{top}/clone"),
        lambda: fs.create_snapshot(top, "new"),
        lambda: fs.delete_snapshot("old"),
        log.close,
    ]
    # Another client takes the names that have become free.
    taken = {f"{top}/moved": b"new", f"{top}/removed": b"new"} if moment == "done" else {}
    cut_off(fs, calls, moment, lambda: other.pipe(taken))
    files = {"target": b"moved", "only": b"only", "source/a": b"source/a", "clone/a": b"source/a", "log": b"loglog"}
    assert other.cat(top, recursive=True) == {f"{top}/{name}": data for name, data in files.items()} | taken
    assert other.isdir(f"{top}/made")
    assert [snapshot["name"] for snapshot in fs.list_snapshots()] == ["new"]
    fs.delete_snapshot("new")


def test_an_append_is_never_silently_taken_for_that_of_another(fs, other, top):
    def append(client):
        with client.open(f"{top}/log", "ab") as file:
            file.write(b"x")

    cut_off(fs, [lambda: append(fs)], "note", lambda: append(other))
    assert other.cat(f"{top}/log") == b"xx"
    pytest.raises(OSError, cut_off, fs, [lambda: append(fs)], "done", lambda: append(other)).match("may or may not")
    pytest.warns(RuntimeWarning, cut_off, fs, [lambda: append(fs)], "done")
    assert other.cat(f"{top}/log") == b"xxxxx"


def test_reads_and_the_feed_go_on(fs, top):
    files = {f"{top}/{index}": os.urandom(size) for index, size in enumerate([9, 3 << 20, 700_000, 700_000])}
    fs.pipe({**files, f"{top}/replaced": b"old"})
    frozen = fs.open(fs.create_snapshot(top, "read") + "/1")
    replaced, events = fs.open(f"{top}/replaced"), fs.changes(top)
    fs.rm(f"{top}/replaced")
    fs.pipe(f"{top}/replaced", b"new")
    calls = [
        lambda: fs.cat(list(files)),
        lambda: fs.cat(f"{top}/1"),
        frozen.read,
        lambda: [next(events)["kind"] for _ in range(2)],
    ]
    assert cut_off(fs, calls, "part") == [files, files[f"{top}/1"], files[f"{top}/1"], ["deleted", "created"]]
    assert pytest.raises(OSError, replaced.read).value.errno == errno.ESTALE
    fs.delete_snapshot("read")


@pytest.mark.parametrize("is_kept", [True, False])
def test_writes_survive_the_agent_and_the_server(server, fs, other, top, is_kept):
    data, pid = os.urandom(600_000), agent_of(fs)
    if not is_kept:
        # Of the files that it has looked at, only its own is still locked by it.
        kept = [fd for fd in Path(f"/proc/{pid}/fd").iterdir() if os.path.realpath(fd).endswith(".kept")]
        (own,) = [fd for fd in kept if "FLOCK" in Path(f"/proc/{pid}/fdinfo/{fd.name}").read_text()]
        own.resolve().unlink()
    with fs.open(f"{top}/f", "wb") as file, ThreadPoolExecutor(1) as pool:
        file.write(data)
        file.fsync()
        # The next write never reaches this server. Whether it is answered or not, it must arrive.
        server.process.send_signal(signal.SIGSTOP)
        wait([first := pool.submit(file.write, data)], timeout=1)
        kill(pid)
        server.kill()
        second = pool.submit(file.write, data)
        try:
            # A new program gets the error that the running one waits out.
            pytest.raises(OSError, Client(fs._client._settings).call, {"call": "ping"})
        finally:
            server.start()
        assert first.result() == second.result() == len(data)
    assert other.cat(f"{top}/f") == data * 3


def test_a_write_that_is_gone_after_a_kill_is_reported(fs, other, top):
    file = fs.open(f"{top}/f", "wb")
    file.write(b"ours")
    file.flush()
    with other.open(f"{top}/f", "wb") as theirs:
        theirs.write(b"gone")
    kill(agent_of(fs))
    pytest.raises(OSError, file.close).match("lacks the last write")


def test_sigterm_lets_the_program_save_its_work(fs, top):
    os.kill(pid := agent_of(fs), signal.SIGTERM)
    fs.pipe(f"{top}/checkpoint", b"saved")
    assert agent_of(fs) == pid


def test_snapshot_calls_wait_for_the_server(server, fs, top):
    fs.create_snapshot(top, "before")
    server.kill()
    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(fs.create_snapshot, top, "during"), pool.submit(fs.delete_snapshot, "before")]
        server.start()
        assert [call.result() for call in calls] == [f"{top}/.snapshots/during", None]
    assert [snapshot["name"] for snapshot in fs.list_snapshots()] == ["during"]
    fs.delete_snapshot("during")
