"""names.py CASE HERE THERE: what the kernel of one mount remembers of names. HERE and THERE are one new directory in two mounts."""
import contextlib
import ctypes
import itertools
import os
import shutil
import subprocess
import sys
import threading

case, here, there = sys.argv[1:4]
os.mkdir(here)


def touch(path):
    open(path, "w").close()


def expect(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what}: {found!r}, not {wanted!r}")


@contextlib.contextmanager
def in_use():
    """Yields a check that the working directory, a running program and an inner mount are still attached."""
    project = f"{here}/home/project"
    os.makedirs(f"{project}/inner")
    shutil.copy(shutil.which("sleep"), f"{project}/sleep")
    os.chdir(project)
    with contextlib.ExitStack() as stack:
        subprocess.run(["mount", "-t", "tmpfs", "inner", "inner"], check=True)
        stack.callback(subprocess.run, ["umount", "-l", f"{project}/inner"])
        touch("inner/mark")
        program = stack.enter_context(subprocess.Popen([f"{project}/sleep", "1000"]))
        stack.callback(program.kill)

        def check():
            os.stat(f"{project}/sleep")
            expect("the program", os.readlink(f"/proc/{program.pid}/exe"), f"{project}/sleep")
            expect("the working directory", os.getcwd(), project)
            expect("the inner mount", os.listdir(f"{project}/inner"), ["mark"])

        yield check


def stay():
    with in_use() as check:
        for directory in ["", "home", "home/project"]:
            os.mkdir(f"{there}/{directory}/new")
            check()
            os.rename(f"{there}/{directory}/new", f"{there}/{directory}/renamed")
            check()


def outage():
    """It makes a file when it is ready, and waits at a pipe for the end of the outage."""
    with in_use() as check:
        touch(sys.argv[4])
        open(sys.argv[5]).read()
        check()


def follow():
    """Each way to get a name into the kernel's cache, and then another mount moves that name."""
    def exchanged(path):
        touch(path)
        touch(f"{path}.other")
        expect("renameat2", ctypes.CDLL(None).renameat2(-100, path.encode(), -100, f"{path}.other".encode(), 2), 0)

    def through(make):
        return lambda path: (touch(f"{path}.first"), make(f"{path}.first", path))

    def found(look):
        def make(path):
            touch(path)
            subprocess.run(["sh", "-c", "echo 2 >/proc/sys/vm/drop_caches"], check=True)
            look(path)
        return make

    ways = [touch, os.mkdir, os.mkfifo, exchanged, through(os.rename), through(os.link), through(os.symlink)]
    ways += [found(os.stat), found(lambda path: os.listdir(os.path.dirname(path)))]
    for number in range(len(ways)):
        os.mkdir(f"{here}/{number}")
    for number, make in enumerate(ways):
        make(f"{here}/{number}/old")
        look = lambda: [os.path.lexists(f"{here}/{number}/{name}") for name in ["old", "new"]]
        expect(f"before way {number}", look(), [True, False])
        os.rename(f"{there}/{number}/old", f"{there}/{number}/new")
        expect(f"after way {number}", look(), [False, True])


def make_files(directory, writer, stop):
    for number in itertools.count():
        touch(f"{directory}/{writer}-{number}")
        if stop.is_set():
            return


def locked():
    """Programs keep the lock of a directory while they wait for its lease. So its names cannot expire in time."""
    rounds = range(int(sys.argv[4]))
    for number in rounds:
        os.mkdir(f"{here}/{number}")
    for number in rounds:
        directory, stop = f"{here}/{number}", threading.Event()
        # The names that expire last are the ones that change.
        for name in range(300):
            touch(f"{directory}/{name}")
            os.path.exists(f"{directory}/{name}.new")
        writers = [threading.Thread(target=make_files, args=(directory, writer, stop)) for writer in range(3)]
        for writer in writers:
            writer.start()
        try:
            for name in [0, 299, 150]:
                os.rename(f"{there}/{number}/{name}", f"{there}/{number}/{name}.new")
                expect(f"round {number}", [os.path.exists(f"{directory}/{name}{end}") for end in [".new", ""]], [True, False])
        finally:
            stop.set()
            for writer in writers:
                writer.join()


{"stay": stay, "outage": outage, "follow": follow, "locked": locked}[case]()
print("right")
