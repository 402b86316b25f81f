"""checker [OPTIONS] PATH...: each path is one empty directory, on another mount.

Several processes on each mount write and read the same files, and judge each read at once. The
directory must contain `tight`, with a quota of 768 KiB. The seed decides the files, the ways and
the choices of each process. The machine decides their order.

The run lasts until the time is over and the minimum of work is done. It prints when a round
begins and ends. It exits with 1 after a wrong result.
"""
import argparse, errno, mmap, os, random, signal, sys, time, traceback
from contextlib import contextmanager
from files import APPENDS, WRITES, plan_files
from oracle import FORKS, Ledger, Wrong, shared_numbers
from shelf import PERIODS, ShelfFile
from ways import LOCKS, READS, SIZES, OpenFile, Tools

PROCESSES_PER_MOUNT = 3
# Half of the files are made so many rounds before their use, and have come to rest by then.
REST_ROUNDS = 5
FINDINGS_MAX = 10
STALL_SECONDS = 240
NOTE_BYTES = 512


class Run:
    """The options, and all that the processes share."""

    def __init__(self, options):
        self.seed, self.paths, self.without = options.seed, options.paths, options.without.split(",")
        self.seconds, self.round_seconds = options.seconds, options.round_seconds
        self.has_kills = options.kills
        self.process_count = PROCESSES_PER_MOUNT * len(self.paths)
        self.began = time.monotonic()
        self.barrier, self.guard = FORKS.Barrier(self.process_count), FORKS.Lock()
        self.ledgers = [Ledger() for _ in self.files_of(0)]
        self.finding_count, self.is_over = FORKS.RawValue("i"), FORKS.RawValue("i")
        self.notes = mmap.mmap(-1, NOTE_BYTES * self.process_count)
        wanted = {"judged, from another mount, by": READS, "write by": [*WRITES, "direct", "aio-direct", *APPENDS]}
        wanted |= {"size by": SIZES, "lock by": LOCKS}
        self.minimum = {f"{what} {way}": 10 for what, ways in wanted.items() for way in ways if way not in self.without}
        self.minimum |= {"update under a lock": 100, "refused write": 3, "open together": 300, "read beside a write": 20}
        self.places = {name: place for place, name in enumerate(self.minimum)}
        self.counts = [shared_numbers(len(self.minimum)) for _ in range(self.process_count)]

    def files_of(self, number):
        return plan_files(number, random.Random(f"{self.seed} {number}"), self)

    def mount_of(self, rank):
        return rank % len(self.paths)

    def name_of(self, rank):
        return f"process {rank} on mount {self.mount_of(rank)}"

    def note_of(self, rank):
        return self.notes[rank * NOTE_BYTES :][:NOTE_BYTES].decode().strip("\0 ")

    def work(self):
        return {name: sum(counts[place] for counts in self.counts) for name, place in self.places.items()}

    def missing_work(self):
        return [f"{name}: {count} of {self.minimum[name]}" for name, count in self.work().items() if count < self.minimum[name]]

    def report(self, rank, text):
        with self.guard:
            self.finding_count.value += 1
            place = f"seed {self.seed}, after {time.monotonic() - self.began:.1f} s, {self.name_of(rank)}"
            print(f"WRONG: {place}: {self.note_of(rank)}\n  {text}", file=sys.stderr, flush=True)

    def end_round(self, number):
        seconds = time.monotonic() - self.began
        print(f"round {number} has ended after {seconds:.0f} s", flush=True)
        is_enough = self.finding_count.value > 0 or not self.missing_work() or seconds > self.seconds + 600
        self.is_over.value = self.finding_count.value >= FINDINGS_MAX or (seconds >= self.seconds and is_enough)


class Process:
    def __init__(self, run, rank):
        self.run, self.rank, self.top = run, rank, run.paths[run.mount_of(rank)]
        self.tools = Tools(f"{self.top}/scratch-{rank}")
        self.shelf = [ShelfFile(index, self, run) for index in range(len(PERIODS))]

    def open(self, name):
        return OpenFile(f"{self.top}/{name}", self.tools)

    def count(self, name):
        if name in self.run.places:
            self.run.counts[self.rank][self.run.places[name]] += 1

    def does(self, name, file, detail=""):
        """Leaves a note for the report, which is also needed after SIGBUS or a call that hangs."""
        self.count(name)
        note = f"{name}{detail and ', '}{detail}\n  in {file}".encode()[:NOTE_BYTES]
        self.run.notes[self.rank * NOTE_BYTES : (self.rank + 1) * NOTE_BYTES] = note.ljust(NOTE_BYTES)

    def judged(self, way, writer):
        if self.run.mount_of(writer) != self.run.mount_of(self.rank):
            self.count(f"judged, from another mount, by {way}")

    @contextmanager
    def reporting(self, ledger=None):
        """Only the first finding in a file counts, because later ones may follow from it."""
        try:
            yield
        except (Wrong, OSError) as error:
            # A killed worker can cost dirty pages, and the msync that has to store them says so.
            is_told = self.run.has_kills and getattr(error, "errno", 0) == errno.EIO and self.run.note_of(self.rank).startswith("write by map")
            if not is_told and (ledger is None or not ledger.is_spoiled):
                self.run.report(self.rank, error if isinstance(error, Wrong) else traceback.format_exc(-2))
            if ledger is not None:
                ledger.is_spoiled = True

    def make_files(self, number):
        for later in number, number + REST_ROUNDS:
            for file in self.run.files_of(later):
                is_rested = file.plan.random() < 0.5 and later >= REST_ROUNDS
                if is_rested == (later > number) and self.rank == file.writers[0]:
                    self.does("make", file)
                    if "/new" in file.name:
                        os.mkdir(os.path.dirname(f"{self.top}/{file.name}"))
                    with open(f"{self.top}/{file.name}", "xb") as made:
                        made.write(file.first_content())

    def work_on(self, files, pause_seconds):
        end = time.monotonic() + self.run.round_seconds
        while time.monotonic() < end and (files := [file for file in files if not file.ledger.is_spoiled]):
            file = self.chance.choice(files)
            with self.reporting(file.ledger):
                file.step()
            time.sleep(self.chance.random() * pause_seconds)

    def play_round(self, number):
        run, wait = self.run, self.run.barrier.wait
        files = run.files_of(number)
        self.make_files(number)
        for file, ledger in zip(files, run.ledgers):
            file.begin(self, ledger)
            if self.rank == 0:
                ledger.clear(file.first_size)
        wait()
        if self.rank == 0:
            print(f"round {number} has begun", flush=True)
        self.work_on([file for file in files if self.rank in file.users], files[0].plan.choice([0.001, 0.004, 0.02]))
        wait()
        for file in files:
            with self.reporting(file.ledger):
                # One process on each mount reads all of it, and every other time with new descriptors.
                if self.chance.random() < 0.5:
                    file.file.close()
                if self.rank // len(run.paths) == number % PROCESSES_PER_MOUNT and not file.ledger.is_spoiled:
                    file.finish()
                file.file.close()
        due = [file for file in self.shelf if file.is_due(number)]
        for file in due:
            wait()
            with self.reporting():
                file.check()
        wait()
        for file in due:
            file.rewrite()
        if self.rank == 0:
            for file in files:
                self.does("unlink", file)
                os.unlink(f"{self.top}/{file.name}")
                if "/new" in file.name:
                    os.rmdir(os.path.dirname(f"{self.top}/{file.name}"))
            run.end_round(number)
        wait()

    def play(self):
        for file in self.shelf:
            file.rewrite()
        number = 0
        while not self.run.is_over.value:
            self.chance = random.Random(f"{self.run.seed} {number} {self.rank}")
            self.play_round(number)
            number += 1


def watch(run, children):
    """Returns when all have ended, or one has died, or none has done anything for minutes."""
    work, worked_at = None, time.monotonic()
    while any(child.exitcode is None for child in children):
        time.sleep(0.2)
        for rank, child in enumerate(children):
            if child.exitcode:
                return run.report(rank, f"it has died of {signal.Signals(-child.exitcode).name if child.exitcode < 0 else 'an error'}")
        if work != run.work():
            work, worked_at = run.work(), time.monotonic()
        elif time.monotonic() - worked_at > STALL_SECONDS:
            for rank in range(run.process_count):
                run.report(rank, f"this was its last call, and no process has gone on for {STALL_SECONDS} s")
            return


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--round-seconds", type=float, default=2.5)
    parser.add_argument("--without", default="", help="names of ways, with commas")
    parser.add_argument("--kills", action="store_true", help="workers of the mounts get killed meanwhile")
    parser.add_argument("paths", nargs="+")
    run = Run(parser.parse_args())
    children = [FORKS.Process(target=lambda rank=rank: Process(run, rank).play()) for rank in range(run.process_count)]
    for child in children:
        child.start()
    watch(run, children)
    for child in children:
        child.kill()
    print("work:", "; ".join(f"{name} {count}" for name, count in run.work().items()), flush=True)
    if run.finding_count.value == 0 and run.missing_work():
        sys.exit(f"seed {run.seed}: too little work was done: {'; '.join(run.missing_work())}")
    # A child that hangs in the kernel must not keep the report back.
    os._exit(min(run.finding_count.value, 1))


main()
