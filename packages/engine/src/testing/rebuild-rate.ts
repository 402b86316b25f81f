/**
 * Rebuilds one of six modelled hard disks onto a new one, in simulated time. Healer, repairer,
 * rebuilder, queues and containers are the real ones. The log and the processor take no time.
 */
import { setImmediate } from "node:timers/promises";
import { assert, silentLogger as logger, smallBudget } from "@cfs/core";
import type { Budget, InodeNumber } from "@cfs/core";
import { LocalDrive, MemoryIo, NativePacker, NodeContainers, seededRandom } from "@cfs/storage";
import type { Containers } from "@cfs/storage";
import { SeekingIo, seekingBytesPerMs } from "@cfs/storage/testing";
import { Rebuilder } from "../upkeep/repair/rebuilder.ts";
import type { RebuilderParts } from "../upkeep/repair/rebuilder.ts";
import { HealingBed } from "./healing-bed.ts";

export interface RebuildRate {
  readonly fragmentCount: number;
  readonly bytesPerSecond: number;
  /** Of what one disk writes in sequence. */
  readonly share: number;
  readonly poolBytesMax: number;
}

const clusterId = "00112233445566778899aabbccddeeff";
const stepMs = 0.5;

/** Each fragment takes 3 MiB of memory. */
export async function measureRebuild(fragmentCount: number, budget: Budget = smallBudget): Promise<RebuildRate> {
  const bed = new HealingBed({ drives: Array.from({ length: 6 }, () => ({ driveClass: "hdd" })), shardCount: 8, budget });
  const [{ clock }, random] = [bed, seededRandom(1)];
  const io = new MemoryIo({ random }, { poolBytes: budget.poolBytes });
  const disks = Array.from({ length: 7 }, () => Object.assign(new SeekingIo({ io, clock, random }), { isSeeking: false }));
  const drives: LocalDrive[] = [];
  for (const [index, disk] of disks.entries()) {
    await io.makeDirectory(`/${index}`);
    const node = Object.assign(new NodeContainers(disk, 0, clock), { classOf: () => "hdd" });
    drives.push(await LocalDrive.open(await node.open(`${index}`, `/${index}`), { index, node: 1, term: 1 }));
  }
  await fill(bed, io, drives, fragmentCount);

  const containers = { get: (id: string): Containers | undefined => drives[Number(id)]?.containers, fences: drives[0]?.containers.fences };
  const rebuilder = new Rebuilder({ io, own: { containers }, budget, clock, logger, clusterId, self: 1 } as unknown as RebuilderParts);
  const table = drives.slice(1).map(({ index }) => ({ index, id: `${index}`, node: 1 }));
  bed.rebuild = (one, fragment, to) => rebuilder.rebuild({ ...one, segment: one.id, fragment, to, term: 1, leader: 0, drives: table });
  bed.setDrive(0, {}, "lost");
  bed.setDrive(6, { driveClass: "hdd" });
  bed.start();
  for (const disk of disks) disk.isSeeking = true;
  clock.advance(60_000);
  const [beganMs, rebuilding] = [clock.monotonicMs(), bed.tick(0)];
  while ((await Promise.race([rebuilding, setImmediate()])) === undefined) clock.advance(stepMs);
  const { repaired, repairedBytes } = bed.work.repairer;
  assert(repaired === fragmentCount, "all fragments were rebuilt");
  const bytesPerMs = repairedBytes / (clock.monotonicMs() - beganMs);
  await rebuilder.close();
  const poolBytesMax = io.pool.statistics.usedBytesMax;
  return { fragmentCount, bytesPerSecond: Math.round(1000 * bytesPerMs), share: bytesPerMs / seekingBytesPerMs, poolBytesMax };
}

async function fill(bed: HealingBed, io: MemoryIo, drives: readonly LocalDrive[], count: number): Promise<void> {
  const [packer, noise, code] = [new NativePacker(io.pool, clusterId), Buffer.alloc(2 << 20), { k: 4, m: 2 }];
  seededRandom(2).bytes(noise);
  const pieces = [{ views: [noise], lengthBytes: noise.length, ino: 9 as InodeNumber, offsetBytes: 0 }];
  for (let at = 0; at < count; at++) {
    const id = bed.nextId;
    const { fragments, fragmentBytes } = await packer.pack(pieces, { id, generation: 1, ...code });
    const sizeBytes = fragmentBytes + 4096;
    const stores = (bed.store.planner.choose(code, id) ?? []).map(async (drive, index) =>
      drive === 0 ? bed.placeOn(0) : (drives[drive] as LocalDrive).store(fragments.subarray(index * sizeBytes, (index + 1) * sizeBytes)),
    );
    bed.add({ fragmentBytes, places: await Promise.all(stores) });
    io.pool.give(fragments);
  }
}
