"""A URL reaches the server that it names, or nothing."""

import pathlib
import pickle

import fsspec
import pytest

from cfs_fsspec import CfsFileSystem


@pytest.mark.parametrize("host", ["cfs://scratch", "cfs://127.0.0.1:1234", "127.0.0.1:1234", "s3://b", "cfs:/scratch"])
def test_no_call_drops_a_foreign_host(fs, top, tmp_path, host):
    own, url, local = f"{top}/a", f"{host}{top}/a", tmp_path / "local"
    fs.pipe(own, b"kept")
    local.write_bytes(b"local")
    alone = (
        "cat cat_file changes du exists find get_mapper glob info isdir ls makedirs mkdir open rm rm_file rmdir touch"
    )
    calls = [(name, url) for name in alone.split()]
    for name in "cp", "cp_file", "mv", "clone":
        calls += [(name, url, f"{top}/b"), (name, own, f"{host}{top}/b")]
    for name in "cp", "mv":
        calls += [(name, [own, own], [f"{top}/b", f"{host}{top}/c"]), (name, f"{top}/*", f"{host}{top}/d/")]
    calls += [("rm", f"{host}{top}/*", True), ("rm", [own, url]), ("sizes", [url]), ("cat_ranges", [url], 0, 1)]
    calls += [("pipe", url, b""), ("put", str(local), url), ("get", url, str(local)), ("create_snapshot", url, "s")]
    for name, *arguments in calls:
        pytest.raises(ValueError, getattr(fs, name), *arguments).match("is no server|is no path")
    assert (fs.cat(top, recursive=True), local.read_bytes()) == ({own: b"kept"}, b"local")


def test_lists_chains_and_wrappers_keep_the_host(server, fs, top):
    own, foreign = f"cfs://{server.address}{top}", f"cfs://127.0.0.1:1234{top}"
    fs.pipe(f"{top}/a", b"kept")
    files = pickle.loads(pickle.dumps(list(fsspec.open_files([f"{own}/a", f"{foreign}/a"]))))
    pytest.raises(ValueError, files[1].open)
    pytest.raises(ValueError, fsspec.open_files, [f"{own}/a", f"{foreign}/*"])
    pytest.raises(ValueError, fsspec.open_files, [f"{own}/b", f"{foreign}/new/b"], "wb")
    pytest.raises(ValueError, fsspec.filesystem("simplecache", fs=fs).rm, f"{foreign}/a")
    pytest.raises(ValueError, fsspec.filesystem, "dir", path=foreign, fs=fs)
    pytest.raises(ValueError, fs.rm, f"simplecache::{foreign}/a")
    pytest.raises(ValueError, fs.pipe_file, pathlib.Path(f"{own}/b"), b"")
    assert fs.ls(top, detail=False) == [f"{top}/a"]


def test_each_name_of_the_own_server_works(server, fs, top):
    fs.pipe(f"{top}/a", b"a")
    alias = server.address.replace("127.0.0.1", "localhost")
    for host in server.address, alias, f"{alias},{server.address}", "":
        assert fs.cat(f"cfs://{host}{top}/*") == {f"{top}/a": b"a"}
    pytest.raises(ValueError, fs.cat, f"cfs://{alias},127.0.0.1:1234{top}/a")


def test_a_url_that_is_made_of_a_match_has_the_host(server, fs, top):
    """As in `resolve_pattern` of Hugging Face's datasets."""
    fs.pipe(f"{top}/a", b"a")
    found, pattern = fsspec.url_to_fs(f"cfs://{server.address}{top}/*")
    (name,) = found.glob(pattern, detail=True)
    assert (name, "cfs://" + name) == (f"{top}/a", f"cfs://{server.address}{top}/a")


def test_a_url_without_its_scheme_is_no_directory(server, fs, top):
    """Ray passes this form, and keeps only the names that begin as its directory does."""
    import pyarrow.fs

    arrow, base = pyarrow.fs.PyFileSystem(pyarrow.fs.FSSpecHandler(fs)), f"{server.address}{top}"
    arrow.create_dir(f"{base}/set")
    arrow.open_output_stream(f"{base}/set/a").close()
    assert [one.path for one in arrow.get_file_info(pyarrow.fs.FileSelector(f"{base}/set"))] == [f"{base}/set/a"]
    assert fs.find(top) == [f"{top}/set/a"]
    without_port = CfsFileSystem(server.address, skip_instance_cache=True)
    without_port._server = "node1"
    pytest.raises(ValueError, without_port.mkdir, "node1/data").match("add the port")
