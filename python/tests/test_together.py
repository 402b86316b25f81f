"""The calls with links, odd names, quotas, retention, tenants and grants."""

import errno
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from conftest import agent_of, in_child, kill, until

from cfs_fsspec import CfsFileSystem


def link(server, top, links):
    """fsspec has no call for it, so the library for TypeScript makes them."""
    script = f"""
        const {{ connect }} = await import("@cfs/library");
        await using fs = await connect({{ server: "{server.address}" }});
        for (const [name, to] of Object.entries({json.dumps(links)})) await fs.symlink(to, "{top}/" + name);
    """
    words = [os.environ["CFS_TEST_NODE"], "--conditions=cfs-source", "--input-type=module", "-e", script]
    subprocess.run(words, cwd=Path(__file__).parent, check=True)


@pytest.fixture(scope="module")
def template(server, fs):
    fs.pipe({"/links/set/v1": b"1", "/links/outside/kept": b"kept"})
    link(server, "/links/set", {"latest": "v1", "out": "../outside", "[v]1": "missing", "loop": "loop"})
    return "/links"


@pytest.fixture
def linked(fs, top, template):
    fs.clone(template, top)
    return f"{top}/set"


def types_in(fs, top):
    return {name.removeprefix(f"{top}/"): entry["type"] for name, entry in fs.find(top, detail=True).items()}


def test_rm_takes_a_broken_link_for_no_pattern(fs, linked):
    fs.rm(f"{linked}/[v]1")
    assert sorted(types_in(fs, linked)) == ["latest", "loop", "out", "v1"]


def test_rm_follows_no_link(fs, top, linked):
    fs.rm(f"{linked}/*", recursive=True, maxdepth=1)
    assert fs.find(top) == [f"{top}/outside/kept"]


def test_a_tree_with_links_can_be_read(fs, linked, tmp_path):
    assert fs.cat(linked, recursive=True) == {f"{linked}/latest": b"1", f"{linked}/v1": b"1"}
    assert fs.du(linked) == 2 + len("../outside" + "missing" + "loop")
    fs.get(linked, tmp_path, recursive=True)
    assert sorted(os.listdir(tmp_path / "set")) == ["latest", "v1"]


def test_cp_keeps_links(fs, top, linked):
    for source in linked, f"{linked}/*":
        fs.cp(source, f"{top}/copy", recursive=True)
        assert types_in(fs, f"{top}/copy") == types_in(fs, linked)
    fs.cp(f"{top}/copy/out", f"{top}/followed", recursive=True)
    assert fs.cat(f"{top}/followed", recursive=True) == {f"{top}/followed/kept": b"kept"}


def test_copies_take_an_existing_name_as_it_is(fs, top, tmp_path):
    fs.pipe({f"{top}/a[1]/f": b"wanted", f"{top}/a1/f": b"other"})
    fs.cp(f"{top}/a[1]", f"{top}/copy", recursive=True)
    fs.get(f"{top}/a[1]/f", str(tmp_path / "got"))
    assert fs.cat(f"{top}/copy/f") == (tmp_path / "got").read_bytes() == b"wanted"
    fs.get(f"{top}/a1/..", f"{tmp_path}/all/", recursive=True)
    assert sorted(os.listdir(tmp_path)) == ["all", "got"]


def test_odd_names_in_the_feed_and_in_errors(fs, top):
    events = fs.changes(top)
    fs.mkdir(f"{top}/\udcff")
    fs.mkdir(f"{top}/\ufffd")
    assert next(events)["path"] == f"{top}/\udcff"
    pytest.raises(OSError, fs.create_snapshot, f"{top}/\udcff", "odd").match("not UTF-8")
    pytest.raises(OSError, fs.create_snapshot, f"{top}/é", "odd").match(f"No such file or directory: '{top}/é'")


def test_a_transaction_keeps_the_mode_and_the_link(fs, linked):
    fs.chmod(f"{linked}/v1", 0o640)
    with fs.transaction:
        fs.pipe({f"{linked}/latest": b"2", f"{linked}/[v]1": b"new"})
    assert (fs.cat(f"{linked}/v1"), fs.info(f"{linked}/v1")["mode"]) == (b"2", 0o100640)
    assert fs.cat(f"{linked}/missing") == b"new"


def test_retention_and_the_feed_see_only_the_end_of_a_transaction(server, fs, other, top):
    words = ["policy", "set", top, "retention=1h", "retention.after=1s", "--server", server.address]
    subprocess.run([os.environ["CFS_PROGRAM"], *words], check=True)

    def is_locked(name):
        return server.admin("retention", "show", f"{top}/{name}")["untilMs"] > 0

    events = fs.changes(top)
    with fs.transaction:
        fs.pipe(f"{top}/state", b"whole")
        other.pipe(f"{top}/later", b"")
        until(lambda: is_locked("later"))
    assert next(events)["path"] == f"{top}/later"
    until(lambda: is_locked("state"))
    with fs.transaction:
        assert pytest.raises(PermissionError, fs.open, f"{top}/state", "wb").value.filename == f"{top}/state"
    assert fs.find(top) == [f"{top}/later", f"{top}/state"]


def test_mv_crosses_a_quota_whole_or_not_at_all(server, fs, top, linked):
    inside, before = f"{top}/outside/q", types_in(fs, linked)
    many = {f"{top}/many/{index}": b"x" for index in range(30)}
    fs.pipe({**many, f"{inside}/f": b"old", f"{top}/f": b"new"})
    server.admin("quota", "set", inside, "--inodes", "20")
    assert pytest.raises(OSError, fs.mv, f"{top}/outside", f"{linked}/out/q").value.errno == errno.EINVAL
    fs.mv([f"{linked}/out", linked, f"{top}/f"], inside)
    fs.mv(f"{inside}/out", f"{inside}/set")
    assert (types_in(fs, f"{inside}/set"), fs.cat(f"{inside}/f")) == (before, b"new")
    assert pytest.raises(OSError, fs.mv, f"{top}/many", inside).value.errno == errno.EDQUOT
    assert fs.ls(inside, detail=False) == [f"{inside}/f", f"{inside}/set"]
    assert (fs.ls(top, detail=False), fs.cat(list(many))) == ([f"{top}/many", f"{top}/outside"], many)


def as_user(server, flags, work):
    token, uid = server.admin("token", "create", "--client", *flags)["token"], 3_000_000 + os.getpid()

    def run():
        os.setgroups([])
        os.setgid(uid)
        os.setuid(uid)
        os.environ["HOME"] = f"{server.base}/{uid}"
        work(CfsFileSystem(token=token))

    try:
        in_child(run)
    finally:
        shutil.rmtree(f"/dev/shm/cfs-{uid}", ignore_errors=True)


def test_open_files_of_a_tenant_outlive_renames_and_the_agent(server, fs, top):
    fs.chmod(top, 0o777)
    server.admin("tenant", "create", "team", "--path", top)

    def work(team):
        with team.open("/a/log", "ab") as writer, team.open("/a/log") as reader:
            writer.write(b"one")
            writer.flush()
            team.chmod("/a/log", 0o400)
            team.chmod("/a", 0o700)
            team.mv("/a", "/b")
            team.pipe("/a/log", b"other")
            kill(agent_of(team))
            writer.write(b"two")
            writer.flush()
            assert reader.read() == b"onetwo"

    as_user(server, ["--tenant", "team"], work)
    assert fs.cat(top, recursive=True) == {f"{top}/a/log": b"other", f"{top}/b/log": b"onetwo"}


def test_a_user_gets_errors_for_what_is_not_granted(server, fs, top):
    fs.pipe({f"{top}/set/closed/f": b"", f"{top}/of-root": b""})
    fs.chmod(top, 0o777)
    fs.chmod(f"{top}/set/closed", 0o700)

    def work(own):
        own.create_snapshot(f"{top}/set", "managed")
        own.delete_snapshot("managed")
        pytest.raises(PermissionError, own.create_snapshot, top, "managed")
        pytest.raises(PermissionError, own.cp, f"{top}/set", f"{top}/copy", recursive=True)
        pytest.raises(PermissionError, own.open, f"{top}/of-root", "wb", autocommit=False)
        with own.open(f"{top}/of-root") as file:
            forged = {**file._file, "id": "other", "flags": "r+"}
            pytest.raises(PermissionError, file._call, "size", file=forged)

    as_user(server, ["--grant", f"manage:{top}"], work)
