"""Files that nobody writes while they are read. All processes open each one at the same moment.

One process then rewrites it. Most files rest for some rounds after that, because a mount caches
more of a file that no other mount has used for a while.
"""
import os, random
from oracle import Wrong, content, describe, first_wrong_byte
from ways import READS

# Each file is due once in so many rounds.
PERIODS = [1] + [5] * 15


class ShelfFile:
    def __init__(self, index, process, run):
        self.index, self.process, self.run = index, process, run
        self.name, self.version = f"shelf-{index}", 0
        self.file = process.open(self.name)

    def __str__(self):
        return self.name

    def is_due(self, number):
        return (number + self.index) % PERIODS[self.index] == 0

    def plan(self, version):
        """The writer, the bytes, and whether the writer empties the file first."""
        plan = random.Random(f"{self.run.seed} {self.name} {version}")
        size = [100, 70_000, 1 << 20][self.index % 3] + plan.choice([0, 0, 0, 5000])
        return plan.randrange(self.run.process_count), content(size, self.name, version), plan.random() < 0.5

    def rewrite(self):
        self.version += 1
        writer, data, is_emptied = self.plan(self.version)
        if writer == self.process.rank:
            self.process.does("rewrite", self)
            with open(os.open(self.file.path, os.O_WRONLY | os.O_CREAT | (os.O_TRUNC if is_emptied else 0)), "wb") as file:
                file.write(data)
                if os.fstat(file.fileno()).st_size > len(data):
                    file.truncate(len(data))

    def check(self):
        chance, (writer, data, _) = self.process.chance, self.plan(self.version)
        way = chance.choice(["pread", chance.choice([way for way in READS if way not in self.run.without])])
        offset = max(0, len(data) - chance.choice([100, 20_000]))
        self.process.does("open together", self, f"and read by {way} from {offset}")
        try:
            found = self.file.read(way, offset, 30_000)
        finally:
            # Every fourth file stays open through its rewrites.
            if self.index % 4 != 3:
                self.file.close()
        if len(found) != len(data) - offset:
            raise Wrong(f"the file ends at {offset + len(found)}, but {self.run.name_of(writer)} has left {len(data)} bytes")
        if (at := first_wrong_byte(found, [data[offset:]])) is not None:
            allowed = {f"version {self.version}, from {self.run.name_of(writer)}": data[offset:]}
            older = {f"old: version {self.version - 1}": self.plan(self.version - 1)[1][offset:]}
            raise Wrong(f"byte {offset + at} is wrong{describe(found, at, allowed, older)}")
