"""Runs one of the systems in `systems/` for a benchmark, and reads what its processes use."""
import collections, contextlib, os, re, shutil, subprocess, tempfile, time

HERE = os.path.dirname(os.path.abspath(__file__))


class System:
    """`name` is a script of `systems/`. `cfs@PATH` is cfs from another checkout."""

    def __init__(self, name, netns, mount_count):
        self.kind, _, checkout = name.partition("@")
        self.name, self.netns, self.scratch = name, netns, tempfile.mkdtemp()
        self.mounts = [f"{self.scratch}/mnt{rank or ''}" for rank in range(mount_count)]
        self.inside, self.cfs = ["nsenter", f"--net=/run/netns/{netns}"], f"{checkout or HERE + '/../..'}/cfs"
        self.env = {**os.environ, "DIR": self.scratch, "HOME": f"{self.scratch}/home", "NETNS": netns, "LAYOUT": "replica", **({"CFS": checkout} if checkout else {})}

    def do(self, verb, rank=0):
        subprocess.run([f"{HERE}/systems/{self.kind}.sh", verb], env={**self.env, "MNT": self.mounts[rank]}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            undo.push(self)
            for rank, point in enumerate(self.mounts):
                self.do("mount" if rank else "start", rank)
                assert os.path.ismount(point), f"{self.name} did not start"
            undo.pop_all()
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "-l", *self.mounts[1:]], stderr=subprocess.DEVNULL)
        self.do("stop")
        subprocess.run(["ip", "netns", "delete", self.netns])
        shutil.rmtree(self.scratch, ignore_errors=True)

    def each(self, file):
        """Yields the text of /proc/PID/FILE with its owner: "clients", or the process id of a server."""
        for pid in subprocess.check_output(["ip", "netns", "pids", self.netns], text=True).split():
            with contextlib.suppress(OSError):
                words, text = open(f"/proc/{pid}/cmdline").read(), open(f"/proc/{pid}/{file}").read()
                if words and "rclone" not in words and "--nfs-copy" not in words:
                    yield "clients" if "mount" in words or "/mnt" in words or "gateway" in words else pid, text

    def cpu_seconds(self):
        used = collections.Counter()
        for owner, text in self.each("stat"):
            used[owner] += sum(map(int, text.rsplit(")")[-1].split()[11:13])) / os.sysconf("SC_CLK_TCK")
        return used

    def busy_cores(self, seconds):
        before = self.cpu_seconds()
        time.sleep(seconds)
        return (self.cpu_seconds() - before).total() / seconds

    def written_bytes(self):
        """What the servers have written to their drives."""
        return sum(int(re.search(r"^write_bytes: (\d+)", text, re.M)[1]) for owner, text in self.each("io") if owner != "clients")

    def peak_mib(self):
        """Of the largest server, and of the largest client."""
        peaks = [(owner == "clients", int(found[1]) / 1024) for owner, text in self.each("status") if (found := re.search(r"^VmHWM:\s*(\d+)", text, re.M))]
        return [max(mib for is_client, mib in peaks if is_client == wanted) for wanted in (False, True)]

    def network_bytes(self):
        """What each server has sent and received on the connections that are open."""
        servers, moved = {owner for owner, _ in self.each("stat")}, collections.Counter()
        for line in subprocess.check_output([*self.inside, "ss", "-HOtinp"], text=True).splitlines():
            if (owner := re.search(r"pid=(\d+)", line)) and owner[1] in servers:
                moved[owner[1]] += sum(map(int, re.findall(r"bytes_(?:sent|received):(\d+)", line)))
        return moved
