"""The calls with links, odd names, quotas, retention, tenants and grants."""

import errno
import json
import os
import shutil
import struct
import subprocess
import warnings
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
    with pytest.warns(RuntimeWarning, match="leaves out 3 links"):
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
    assert fs.find(top, drafts=True) == [f"{top}/later", f"{top}/state"]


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
    assert fs.ls(inside, detail=False, drafts=True) == [f"{inside}/f", f"{inside}/set"]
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
        pytest.raises(PermissionError, own.pipe, f"{top}/of-root", b"")
        with own.open(f"{top}/of-root") as file:
            forged = {**file._file, "id": "other", "flags": "r+"}
            pytest.raises(PermissionError, file._call, "size", file=forged)

    as_user(server, ["--grant", f"manage:{top}"], work)


def test_no_walk_leaves_out_what_the_user_may_not_read(server, fs, top):
    fs.pipe({f"{top}/set/a=1/f": b"", f"{top}/set/a=2/deep/f": b""})
    fs.chmod(top, 0o777)
    fs.chmod(f"{top}/set/a=2/deep", 0o700)
    (local := server.base / top[1:]).mkdir()
    (local / "closed").mkdir(0o700)

    def work(own):
        import pyarrow.fs

        listing = pyarrow.fs.FSSpecHandler(own).get_file_info_selector
        pytest.raises(PermissionError, listing, pyarrow.fs.FileSelector(f"{top}/set", recursive=True))
        for pattern in "**", "*/*/f", "a=?/**/f":
            pytest.raises(PermissionError, own.glob, f"{top}/set/{pattern}")
        pytest.raises(PermissionError, own.du, top)
        pytest.raises(PermissionError, own.cat, top, recursive=True)
        pytest.raises(PermissionError, own.put, str(local), f"{top}/put", recursive=True)
        assert own.glob(f"{top}/*/a=1/**/f") == own.find(top, on_error="omit") == [f"{top}/set/a=1/f"]

    # The user may not read the files of Python.
    pytest.importorskip("pyarrow.fs")
    as_user(server, [], work)


@pytest.mark.parametrize("mode", [0o755, 0o1777])
def test_a_file_that_the_user_may_not_replace_is_written_with_a_warning(server, fs, top, mode):
    fs.pipe(f"{top}/f", b"old and long")
    fs.chmod(f"{top}/f", 0o666)
    fs.chmod(top, mode)

    def work(own):
        with warnings.catch_warnings():
            warnings.simplefilter("error")
            pytest.raises(RuntimeWarning, own.pipe, f"{top}/f", b"new")
        assert own.cat(f"{top}/f") == b"old and long"
        pytest.warns(RuntimeWarning, own.pipe, f"{top}/f", b"new")

    as_user(server, [], work)
    assert (fs.find(top, drafts=True), fs.cat(f"{top}/f")) == ([f"{top}/f"], b"new")


def test_a_put_keeps_the_acl_and_the_attributes(server, fs, top, tmp_path):
    def acl(uid):
        entries = [(1, 6, -1), (2, 4, uid), (4, 0, -1), (16, 4, -1), (32, 0, -1)]
        return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)

    if not os.path.exists("/dev/fuse"):
        pytest.skip("only a mount can set attributes")
    fs.pipe({f"{top}/with": b"", f"{top}/without": b""})
    words = [os.environ["CFS_PROGRAM"], "mount", tmp_path, "--server", server.address, "--subdir", top]
    with subprocess.Popen(words) as mount:
        try:
            until(lambda: os.path.ismount(tmp_path))
            wanted = {"system.posix_acl_access": acl(7), "user.tag": b"x"}
            for name, value in wanted.items():
                os.setxattr(tmp_path / "with", name, value)
            os.setxattr(tmp_path, "system.posix_acl_default", acl(8))
            fs.pipe({f"{top}/with": b"new", f"{top}/without": b"new"})
            for file, kept in (tmp_path / "with", wanted), (tmp_path / "without", {}):
                assert {name: os.getxattr(file, name) for name in os.listxattr(file)} == kept
        finally:
            subprocess.run(["umount", "--lazy", tmp_path], check=False)
            mount.terminate()


@pytest.mark.parametrize("step", ["clone", "rename"])
@pytest.mark.parametrize("name", ["old", "new"])
def test_mv_across_a_quota_loses_no_write_of_others(server, fs, other, top, monkeypatch, step, name):
    fs.pipe({f"{top}/set/old": b"1", f"{top}/q/f": b""})
    server.admin("quota", "set", f"{top}/q", "--inodes", "20")
    call = fs._call

    def calling(verb, *arguments, **fields):
        result = call(verb, *arguments, **fields)
        if verb == step:
            other.write_bytes(f"{top}/set/{name}", b"late")
        return result

    monkeypatch.setattr(fs, "_call", calling)
    pytest.raises(OSError, fs.mv, f"{top}/set", f"{top}/q")
    assert other.cat(f"{top}/set/{name}") == b"late"
