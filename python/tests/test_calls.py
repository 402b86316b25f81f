"""The calls, with two clients where coherence matters."""

import errno
import io
import os
import pickle
import random
import subprocess
import sys

import fsspec
import pytest
from conftest import until

MIB = 1 << 20


def test_batches_give_what_slices_give(fs, other, top):
    sizes = [0, 1, 5000, 100_000, MIB - 1, MIB, MIB + 1, 0, 3 * MIB, 9 * MIB + 7, 3]
    files = {f"{top}/{99 - index}": os.urandom(size) for index, size in enumerate(sizes)}
    fs.pipe(files)
    assert list(other.cat(list(files)).items()) == list(files.items())
    assert other.cat(top, recursive=True) == other.cat(f"{top}/*") == files
    assert other.sizes(list(files)) == sizes
    chance, offsets = random.Random(1), [None, 0, 1, -1, 4096, -70_000, MIB, -MIB, 2**70, -(2**70)]
    ranges = [(chance.choice(list(files)), chance.choice(offsets), chance.choice(offsets)) for _ in range(200)]
    assert other.cat_ranges(*zip(*ranges, strict=True)) == [files[path][start:end] for path, start, end in ranges]
    path = f"{top}/97"
    assert b"".join(fs.cat_ranges([path] * 5000, range(5000), range(1, 5001))) == files[path]


def test_small_ranges_of_several_parts_stay_whole(fs, other, top):
    data = os.urandom(2 * MIB)
    fs.pipe({f"{top}/large": data, f"{top}/sparse": b"head"})
    with fs.open(f"{top}/sparse", "r+b") as file:
        file.truncate(100_000)
    # The cache has a block for each MiB. There are more ranges than the agent may borrow.
    ranges = [(f"{top}/large", MIB - count, MIB + 60_000) for count in range(1, 200)] + [(f"{top}/sparse", 1, None)]
    wanted = [data[start:end] for _, start, end in ranges[:-1]] + [b"ead".ljust(99_999, b"\0")]
    for _ in range(2):
        assert other.cat_ranges(*zip(*ranges, strict=True)) == wanted


def test_a_batch_uses_the_pages_of_the_last_one(server, fs, top):
    fs.pipe(f"{top}/a", os.urandom(100_000))
    # In this process, pandas has already changed how glibc treats freed memory.
    program = f"""
import fsspec, resource
fs = fsspec.filesystem("cfs", server={server.address!r})
for _ in range(4):
    before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
    fs.cat_ranges(["{top}/a"] * 200, None, None)
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""
    page_count = 200 * 100_000 // 4096
    assert int(subprocess.check_output([sys.executable, "-c", program])) < page_count / 10


def test_a_failure_touches_only_its_item(fs, top):
    fs.pipe(f"{top}/a", b"a")
    failures = {f"{top}/no": "ENOENT", top: "EISDIR", f"{top}/a/b": "ENOTDIR", "/\0": "EINVAL"}
    failures["/x" * 3000] = "ENAMETOOLONG"
    paths = [*failures, f"{top}/a"]
    results = fs.cat(paths, on_error="return")
    assert {results[path].filename: errno.errorcode[results[path].errno] for path in failures} == failures
    assert fs.cat(paths, on_error="omit") == {f"{top}/a": b"a"}
    assert [type(found) for found in fs.infos(paths[:3])] == [FileNotFoundError, dict, NotADirectoryError]
    assert fs.cat([]) == {}
    for call in fs.cat, fs.open, fs.ls, fs.rm, fs.info:
        with pytest.raises(FileNotFoundError, match=f"No such file or directory: '{top}/no'"):
            call(f"{top}/no")
    for call in fs.open, fs.rm:
        with pytest.raises(IsADirectoryError):
            call(top)
    with pytest.raises(TypeError):
        fs.pipe(f"{top}/a", "text")
    with pytest.raises(OSError, match="busy"):
        fs.rm("", recursive=True)
    assert fs.cat(f"{top}/a") == b"a"


@pytest.mark.parametrize("seed", range(3))
def test_a_file_behaves_as_a_local_one(fs, top, tmp_path, seed):
    chance = random.Random(seed)
    with fs.open(f"{top}/f", "w+b") as ours, open(tmp_path / "f", "w+b", buffering=0) as local:
        for _ in range(150):
            size = chance.choice([0, 1, 300, 100_000, 400_000, 2 * MIB + 1])
            name = chance.choice(["write", "write", "read", "readinto", "readline", "seek", "seek", "truncate"])
            value = chance.randbytes(size) if name in ("write", "readinto") else size
            value = min(size, 5000) if name == "readline" else value
            one, two = (bytearray(value), bytearray(value)) if name == "readinto" else (value, value)
            assert (getattr(ours, name)(one), one, ours.tell()) == (getattr(local, name)(two), two, local.tell())
        assert ours.seek(0, io.SEEK_END) == local.seek(0, io.SEEK_END)
    assert fs.cat(f"{top}/f") == (tmp_path / "f").read_bytes()


def test_names_stay_as_they_are(server, fs, top):
    paths = sorted(f"{top}/{name}" for name in ["a b", "ü日本😀", "%41", "q?x#y", "\udcff", "[1]", "1", "a\nb"])
    for path in paths:
        fs.write_text(f"cfs://{server.address}{path}", ascii(path))
    assert fs.ls(top, detail=False) == paths
    assert fs.cat(paths) == {path: ascii(path).encode() for path in paths}
    assert fsspec.url_to_fs(fs.unstrip_protocol(paths[0])) == (fs, paths[0])
    fs.rm(f"{top}/[1]")
    assert fs.exists(f"{top}/1")


def test_another_client_sees_each_change_at_once(fs, other, top):
    assert other.ls(top) == []
    with fs.open(f"{top}/log", "ab") as writer, other.open(f"{top}/log") as reader:
        for line in b"one\n", b"two\n":
            writer.write(line)
            writer.flush()
            assert (reader.readline(), reader.readline()) == (line, b"")
        reader.seek(4)
        assert pickle.loads(pickle.dumps(reader)).read() == b"two\n"
    assert [(entry["name"], entry["size"]) for entry in other.ls(top)] == [(f"{top}/log", 8)]
    before = other.modified(f"{top}/log")
    fs.touch(f"{top}/log", truncate=False)
    assert (other.modified(f"{top}/log") > before, other.size(f"{top}/log")) == (True, 8)
    fs.rm(f"{top}/log")
    assert other.ls(top) == []


def test_mv_renames(fs, top):
    fs.pipe({f"{top}/a/x": b"1", f"{top}/b/x": b"2"})
    ino = fs.info(f"{top}/a/x")["ino"]
    with pytest.raises(OSError, match="nothing was moved"):
        fs.mv(f"{top}/*/x", f"{top}/c")
    fs.mv(f"{top}/a", f"{top}/b")
    fs.mv(f"{top}/b/a/x", f"{top}/b/x")
    fs.mv(f"{top}/b/x*", f"{top}/new")
    assert {path: found["ino"] for path, found in fs.find(top, detail=True).items()} == {f"{top}/new/x": ino}


def test_a_transaction_replaces_a_file_or_leaves_it(fs, top):
    path = f"{top}/state"
    with fs.transaction:
        fs.pipe(path, b"first")
        assert not fs.exists(path)
    with pytest.raises(KeyError), fs.transaction:
        fs.pipe(path, b"second")
        raise KeyError
    assert (fs.find(top, drafts=True), fs.cat(path)) == ([path], b"first")


def test_a_write_over_the_quota_is_never_committed(server, fs, top):
    server.admin("quota", "set", top, "--bytes", "1M")
    fs.pipe(f"{top}/state", b"old")
    with pytest.raises(OSError, match="old file stays"), fs.transaction, pytest.raises(OSError) as caught:
        fs.pipe(f"{top}/state", bytes(200 * MIB))
    assert caught.value.errno == errno.EDQUOT
    pytest.raises(OSError, fs.pipe, f"{top}/state", bytes(200 * MIB))
    assert (fs.find(top, drafts=True), fs.cat(f"{top}/state")) == ([f"{top}/state"], b"old")


def test_snapshots_clones_and_the_cache(fs, other, top):
    data = os.urandom(2 * MIB)
    fs.pipe(f"{top}/set/a", data)
    frozen = fs.create_snapshot(f"{top}/set", "v1")
    fs.pipe(f"{top}/set/a", b"later")
    with pytest.raises(OSError, match="Read-only"):
        fs.pipe(f"{frozen}/a", b"")
    until(lambda: other.warmup(frozen) > 0)
    until(lambda: other.warmup(frozen) == 0)
    with pytest.raises(OSError, match="cache_dir"):
        fs.warmup(frozen)
    fs.clone(frozen, f"{top}/copy")
    assert other.cat(f"{frozen}/a") == other.cat(f"{top}/copy/a") == data
    assert [(one["name"], one["path"]) for one in fs.list_snapshots()] == [("v1", f"{top}/set")]
    fs.delete_snapshot("v1")
    assert fs.list_snapshots() == []


def test_the_feed_goes_on_from_a_position(fs, other, top):
    events = other.changes(top)
    fs.mkdir(f"{top}/a")
    fs.mv(f"{top}/a", f"{top}/b")
    first = next(events)
    assert (first["kind"], first["path"]) == ("created", f"{top}/a")
    assert [event["kind"] for event in other.changes(top, first["position"], follow=False)] == ["renamed"]


def test_pandas_and_pyarrow(server, fs, top):
    import pandas
    import pyarrow.dataset

    url, frame = f"cfs://{server.address}{top}", pandas.DataFrame({"n": range(50_000), "part": ["a", "b"] * 25_000})
    frame.to_parquet(f"{url}/new/x.parquet")
    frame.to_csv(f"{url}/x.csv.gz", index=False)
    assert pandas.read_parquet(f"{url}/new/x.parquet").equals(frame)
    assert pandas.read_csv(f"{url}/x.csv.gz").equals(frame)
    table = pyarrow.Table.from_pandas(frame)
    pyarrow.dataset.write_dataset(table, f"{top}/set", filesystem=fs, format="parquet", partitioning=["part"])
    read = pyarrow.dataset.dataset(f"{top}/set", filesystem=fs, partitioning=["part"]).to_table()
    assert read.sort_by("n").to_pydict() == table.to_pydict()


def test_the_block_cache_of_fsspec(server, fs, top, tmp_path):
    block = fs.open(f"{top}/f", "wb").blocksize
    fs.pipe(f"{top}/f", data := os.urandom(2 * block))
    url, options = f"blockcache::cfs://{server.address}{top}/f", {"blockcache": {"cache_storage": str(tmp_path)}}
    # The first turn leaves a hole in the cached file, and the last one needs no server.
    for start in block + 1, 0, 1:
        with fsspec.open(url, **options) as file:
            file.seek(start)
            assert file.read() == data[start:]
        if start == 0:
            fs.rm(f"{top}/f")


def test_put_takes_an_existing_name_as_it_is(fs, top, tmp_path):
    for name in "a[1]", "a1", "d[1]/b[2]", "d[1]/b2", "d1/other":
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(name)
    fs.put(tmp_path / "a[1]", f"{top}/into/")
    fs.put(tmp_path / "a[1]", f"{top}/as")
    fs.put([tmp_path / "a[1]"], f"{top}/list/")
    fs.put(tmp_path / "d[1]", f"{top}/tree", recursive=True)
    expected = {"into/a[1]": b"a[1]", "as": b"a[1]", "list/a[1]": b"a[1]"}
    expected |= {"tree/b[2]": b"d[1]/b[2]", "tree/b2": b"d[1]/b2"}
    assert fs.cat(top, recursive=True) == {f"{top}/{name}": data for name, data in expected.items()}
