"""Puts and transactions: a file is old or new, and no draft stays."""

import gzip
import sys

import fsspec
import pytest
from conftest import in_child


def all_in(fs, top):
    return {name.removeprefix(f"{top}/"): fs.cat_file(name) for name in fs.find(top, drafts=True)}


@pytest.mark.parametrize("name", ["pipe", "write_text", "put", "cp", "mapper"])
def test_a_reader_sees_no_step_of_a_put(fs, other, top, tmp_path, monkeypatch, name):
    path, old, new = f"{top}/set/f", b"o" * (3 << 20), b"n" * (5 << 20)
    fs.pipe({path: old, f"{top}/new": new})
    (tmp_path / "new").write_bytes(new)
    call, seen = fs._client.call, set()

    def calling(*arguments):
        result = call(*arguments)
        seen.update(other.cat(f"{top}/set", recursive=True).items())
        return result

    monkeypatch.setattr(fs._client, "call", calling)
    {
        "pipe": lambda: fs.pipe(path, new),
        "write_text": lambda: fs.write_text(path, new.decode()),
        "put": lambda: fs.put(tmp_path / "new", path),
        "cp": lambda: fs.cp(f"{top}/new", path),
        "mapper": lambda: fs.get_mapper(f"{top}/set").update(f=new),
    }[name]()
    assert {(file, data[:1], len(data)) for file, data in seen} == {(path, b"o", len(old)), (path, b"n", len(new))}
    assert all_in(fs, f"{top}/set") == {"f": new}


def test_an_interrupted_put_leaves_the_old_file(fs, top):
    class Interrupt(fsspec.Callback):
        def relative_update(self, inc=1):
            raise KeyboardInterrupt

    fs.pipe(f"{top}/f", b"old")
    pytest.raises(KeyboardInterrupt, fs.put_file, __file__, f"{top}/f", Interrupt())
    pytest.raises(FileNotFoundError, fs.cp_file, f"{top}/missing", f"{top}/f")
    assert all_in(fs, top) == {"f": b"old"}


def test_only_one_put_creates_a_file(fs, other, top):
    class Overtake(fsspec.Callback):
        def relative_update(self, inc=1):
            other.pipe_file(f"{top}/f", b"first", mode="create")

    pytest.raises(FileExistsError, fs.put_file, __file__, f"{top}/f", Overtake(), mode="create")
    assert all_in(fs, top) == {"f": b"first"}


@pytest.mark.parametrize("fails", ["commit", "discard", "end_transaction"])
def test_files_after_a_failed_transaction_are_ordinary(fs, other, top, fails):
    def work():
        fs.pipe({f"{top}/gone/a": b"", f"{top}/b": b""})
        other.rm(f"{top}/gone", recursive=True)

    if fails == "end_transaction":
        fs.start_transaction()
        work()
        pytest.raises(FileNotFoundError, fs.end_transaction)
    else:
        with pytest.raises(FileNotFoundError if fails == "commit" else KeyError), fs.transaction:
            work()
            if fails == "discard":
                raise KeyError
    with fs.open(f"{top}/later", "wb") as file:
        file.write(b"later")
    assert all_in(fs, top) == {"later": b"later"}


def test_a_transaction_forgets_no_file(fs, top):
    with fs.transaction:
        unclosed = fs.open(f"{top}/text", "w")
        unclosed.write("text")
        zipped = fs.open(f"{top}/zipped", "wb", compression="gzip")
        zipped.write(b"zipped")
        fs.pipe(f"{top}/piped", b"zipped", compression="gzip")
        with fs.transaction:
            fs.pipe(f"{top}/inner", b"inner")
        with pytest.raises(KeyError), fs.transaction:
            fs.pipe(f"{top}/failed", b"")
            raise KeyError
        in_child(lambda: fs.pipe(f"{top}/child", b"child"))
        assert fs.find(top) == [f"{top}/child"]
    files = all_in(fs, top)
    assert gzip.decompress(files.pop("zipped")) == gzip.decompress(files.pop("piped")) == b"zipped"
    assert files == {"text": b"text", "inner": b"inner", "child": b"child"}


def test_a_child_that_leaves_the_block_spares_the_drafts(fs, top):
    with fs.transaction as transaction:
        fs.pipe(f"{top}/f", b"f")
        in_child(lambda: transaction.__exit__(SystemExit, *sys.exc_info()[1:]))
    assert all_in(fs, top) == {"f": b"f"}


def test_half_a_file_is_never_committed(fs, top):
    with pytest.raises(OSError, match="old file stays"), fs.transaction:
        fs.pipe(f"{top}/whole", b"")
        with pytest.raises(KeyError), fs.open(f"{top}/half", "wb"):
            raise KeyError
    fs.start_transaction()
    fs.pipe(f"{top}/abandoned", b"")
    pytest.raises(RuntimeError, fs.start_transaction)
    assert all_in(fs, top) == {}
