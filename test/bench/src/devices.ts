/**
 * Raw devices, on loop devices whose files lie in FOLDER. Needs root, mkfs.ext4 and mkfs.xfs.
 *
 *   devices.ts cost FOLDER    a stored, a read and a freed fragment, against ext4 and XFS
 *   devices.ts age FOLDER     usable space after ten rounds of overwrites at 90 %
 *   devices.ts start FOLDER   a start and its memory with 3 TB and 30 TB; FOLDER must be a tmpfs
 */
import { execFileSync, spawn } from "node:child_process";
import { randomFillSync } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { inParallel, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { ClusterId, NodeId } from "@cfs/core";
import { Containers, DeviceIo, Drive, lacksSpace, openPlain, RingIo, seededRandom } from "@cfs/storage";
import { freePort, programArguments, TestDevice } from "@cfs/testkit";

type Place = Awaited<ReturnType<Containers["store"]>>;
type Kind = "device" | "ext4" | "ext4 with discard" | "xfs";

const [part = "", folder = ""] = process.argv.slice(2);
/** That of a segment of 2 MiB in 4+2, with its header. */
const fragmentBytes = 516 << 10;
const owner = { clusterId: "ab".repeat(16) as ClusterId, nodeId: "cd".repeat(16) as NodeId };
const [clock, random] = [systemClock(), seededRandom(1)];
const shell = (script: string, ...args: string[]): Buffer => execFileSync("bash", ["-ec", script, "bash", ...args]);
const median = (values: readonly number[]): number => values.toSorted((one, other) => one - other)[values.length >> 1] ?? NaN;
const shuffled = <T>(items: readonly T[]): T[] =>
  items
    .map((item) => ({ item, rank: random.next() }))
    .sort((one, other) => one.rank - other.rank)
    .map(({ item }) => item);

/** Of the whole machine, because the loop device and the journal of a file system have threads. */
function cpuMicros(): number {
  const [user = 0, nice = 0, system = 0, , , irq = 0, soft = 0] = readFileSync("/proc/stat", "utf8").split(/\s+/).slice(1).map(Number);
  return (user + nice + system + irq + soft) * 10_000;
}

async function withDevice<T>(sizeBytes: number, work: (device: TestDevice, base: string) => Promise<T>): Promise<T> {
  await using stack = new AsyncDisposableStack();
  const base = stack.adopt(mkdtempSync(join(folder, "cfs-devices-")), (path) => rmSync(path, { recursive: true }));
  return await work(
    stack.adopt(await TestDevice.make(join(base, "image"), sizeBytes), (device) => device.detach()),
    base,
  );
}

async function withDrive<T>(kind: Kind, device: TestDevice, work: (containers: Containers, io: DeviceIo) => Promise<T>): Promise<T> {
  await using stack = new AsyncDisposableStack();
  const path = stack.adopt(mkdtempSync(`${device.image}-`), (made) => rmSync(made, { recursive: true }));
  if (kind !== "device") {
    const make = kind !== "xfs" ? "mkfs.ext4 -qF -m 0 -O has_journal -E nodiscard,lazy_itable_init=0,lazy_journal_init=0" : "mkfs.xfs -qfK";
    shell(`${make} "$1"; mount ${kind.endsWith("discard") ? "-o discard" : ""} "$1" "$2"`, device.path, path);
    stack.defer(() => void shell('umount "$1"', path));
  }
  const io = stack.use(new DeviceIo({ io: await RingIo.open(), clock, logger: silentLogger }));
  stack.use(
    await Drive.format(
      { io, clock, random: systemRandom() },
      path,
      owner,
      kind === "device" ? { path: device.path, wipe: true } : undefined,
    ),
  );
  const containers = stack.adopt(await Containers.open(io, path), (open) => open.close());
  await containers.beginTerm(1);
  return await work(containers, io);
}

/** As after a sweep: each free in the containers so far is synced. */
async function seal(containers: Containers, term: number): Promise<void> {
  const sweeper = { term, shard: 0, node: 1 };
  await containers.seal(0, sweeper);
}

interface Figures {
  readonly cpuMicros: number;
  readonly medianMicros: number;
  readonly longestMs: number;
}

async function timed<T>(items: readonly T[], depth: number, work: (item: T) => Promise<unknown>): Promise<Figures> {
  const [times, before] = [new Array<number>(), cpuMicros()];
  await inParallel(items, depth, async (item) => {
    const begin = performance.now();
    await work(item);
    times.push(performance.now() - begin);
  });
  shell("sync");
  return { cpuMicros: (cpuMicros() - before) / items.length, medianMicros: median(times) * 1000, longestMs: Math.max(...times) };
}

async function costOf(containers: Containers, { pool }: DeviceIo): Promise<Record<string, Figures>> {
  const [fragment, block] = [randomFillSync(pool.take(fragmentBytes)), pool.take(4096)];
  const places: Place[] = [];
  const store = await timed(Array.from({ length: 6000 }), 1, async () => places.push(await containers.store(fragment, 1)));
  const reads = Array.from({ length: 3 }, () => shuffled(places)).flat();
  const read = await timed(reads, 1, (place) => containers.read(place, 8192, block));
  await seal(containers, 2);
  const [order, free] = [shuffled(places), (place: Place): Promise<void> => containers.free(place, fragmentBytes, 2)];
  const [one, many] = [await timed(order.slice(0, 3000), 1, free), await timed(order.slice(3000), 64, free)];
  return { "store and sync": store, "read 4 KiB": read, "free and sync": one, "the same, 64 at once": many };
}

async function cost(): Promise<void> {
  const hasXfs = /\bxfs\b/.test(readFileSync("/proc/filesystems", "utf8"));
  const kinds: Kind[] = ["device", "ext4", "ext4 with discard", ...(hasXfs ? (["xfs"] as const) : [])];
  const rounds = new Map(kinds.map((kind) => [kind, new Array<Record<string, Figures>>()]));
  await withDevice(4 * 2 ** 30, async (device) => {
    shell('losetup --direct-io=on "$1" 2>/dev/null || true', device.path);
    for (let round = 0; round < 3; round++) {
      for (const kind of kinds) {
        // A used disk: its file has no holes.
        shell('dd if=/dev/zero of="$1" bs=4M count=1024 oflag=direct conv=fsync status=none', device.path);
        rounds.get(kind)?.push(await withDrive(kind, device, costOf));
      }
    }
  });
  console.log("| step | kind | CPU time, µs | median time, µs | longest call, ms |");
  for (const step of Object.keys(rounds.get("device")?.[0] ?? {})) {
    for (const [kind, all] of rounds) {
      const of = (name: keyof Figures): number[] => all.map((one) => one[step]?.[name] ?? NaN);
      const cells = [median(of("cpuMicros")), median(of("medianMicros")), Math.max(...of("longestMs"))];
      console.log(`| ${step} | ${kind} | ${cells.map((cell) => cell.toFixed(0)).join(" | ")} |`);
    }
  }
}

async function age(): Promise<void> {
  const sizeBytes = 4 * 2 ** 30;
  const overwrite = async (containers: Containers, { pool }: DeviceIo): Promise<void> => {
    const [bytes, live] = [randomFillSync(pool.take(1 << 20)), new Array<Place & { readonly sizeBytes: number }>()];
    let [liveBytes, term, longestMs] = [0, 1, 0];
    const watched = <T>(call: () => Promise<T>, begin: number = performance.now()): Promise<T> =>
      call().finally(() => (longestMs = Math.max(longestMs, performance.now() - begin)));
    /** Half are full fragments, and the others have 8 KiB to 1 MiB. */
    const storeOne = async (): Promise<number> => {
      const fragment = bytes.subarray(0, random.next() < 0.5 ? fragmentBytes : (2 + Math.floor(random.next() * 255)) * 4096);
      live.push({ ...(await watched(() => containers.store(fragment, term))), sizeBytes: fragment.length });
      liveBytes += fragment.length;
      return fragment.length;
    };
    for (let round = 0; round <= 10; round++) {
      const begin = performance.now();
      longestMs = 0;
      for (let storedBytes = 0; storedBytes < 0.9 * sizeBytes; storedBytes += await storeOne()) {
        while (liveBytes > 0.9 * sizeBytes) {
          const [place] = live.splice(Math.floor(random.next() * live.length), 1) as [(typeof live)[number]];
          await watched(() => containers.free(place, place.sizeBytes, term));
          liveBytes -= place.sizeBytes;
        }
      }
      console.log(
        `round ${round}: ${((0.9 * sizeBytes) / 1000 / (performance.now() - begin)).toFixed(0)} MB/s (${longestMs.toFixed(0)} ms)`,
      );
      await seal(containers, ++term);
    }
    try {
      for (;;) await storeOne();
    } catch (reason) {
      if (!lacksSpace(reason)) throw reason;
    }
    console.log(`fragments fill ${(liveBytes / sizeBytes).toFixed(3)} of the device`);
  };
  for (const kind of ["device", "ext4", "ext4 with discard"] as const) {
    console.log(kind);
    await withDevice(sizeBytes, (device) => withDrive(kind, device, overwrite));
  }
}

/** Resolves with the ms until it serves. */
async function startServer(...flags: string[]): Promise<number> {
  const [port, begin] = [await freePort(), performance.now()];
  const args = programArguments(["server", "start", "--listen", `127.0.0.1:${port}`, "--log", "error", ...flags]);
  const server = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(server, "exit");
  if ((await Promise.race([once(server.stdout, "data"), ended.then(() => null)])) === null) throw new Error("the server did not start");
  const tookMs = performance.now() - begin;
  server.kill("SIGKILL");
  await ended;
  return tookMs;
}

async function withOpenDrive<T>(path: string, work: (io: DeviceIo, open: () => Promise<Drive>) => Promise<T>): Promise<T> {
  await using io = new DeviceIo({ io: await RingIo.open(), clock, logger: silentLogger });
  return await work(io, () => Drive.open({ io, clock, random }, path, null));
}

/** With containers of 64 MiB that a sweep has seen, as on a server that has run for long. */
async function fillDrive(path: string, terabytes: number): Promise<void> {
  const numbers = Array.from({ length: Math.floor((terabytes * 1e12) / 2 ** 26) }, (_, at) => 1000 + at);
  await withOpenDrive(path, async (io, open) => {
    using _drive = await open();
    await inParallel(numbers, 64, async (number) => {
      const file = await io.open(`${path}/segments/c${String(number).padStart(8, "0")}.cfs`, { ...openPlain, create: true });
      await io.allocate(file, 0, 2 ** 26);
      await io.close(file);
    });
  });
  for (const name of [`containers-below-${numbers.length + 1000}`, `swept-below-${numbers.length + 1000}-0`])
    writeFileSync(join(path, name), "");
}

async function start(): Promise<void> {
  const usedBytes = (): number => (globalThis.gc?.(), process.memoryUsage().heapUsed);
  for (const terabytes of [3, 30]) {
    await withDevice(Math.ceil((terabytes * 1.02e12) / 4096) * 4096, async (device, base) => {
      const path = join(base, "drive");
      mkdirSync(path);
      await startServer("--data", path, "--device", device.path);
      await fillDrive(path, terabytes);
      const starts = [await startServer("--data", path), await startServer("--data", path), await startServer("--data", path)];
      await withOpenDrive(path, async (_io, open) => {
        const [before, begin] = [usedBytes(), performance.now()];
        using _drive = await open();
        const [openMs, mebibytes] = [performance.now() - begin, (usedBytes() - before) / 2 ** 20];
        console.log(
          `${terabytes} TB: start ${median(starts).toFixed(0)} ms, its device ${openMs.toFixed(0)} ms and ${mebibytes.toFixed(1)} MiB`,
        );
      });
    });
  }
}

const run = ({ cost, age, start } as Record<string, () => Promise<void>>)[part];
if (run === undefined || folder === "") throw new Error("usage: devices.ts cost|age|start FOLDER");
using _alive = setInterval(() => undefined, 60_000);
await run();
