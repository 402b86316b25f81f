/**
 * Counts all bytes that six simulated servers with three drives each write for synced writes.
 * Simulated time fixes the rate, however slow this machine is. The simulator has no RocksDB, so
 * real stores get the same calls at the same times afterwards, and the kernel counts their bytes.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { KvWrite } from "@cfs/namespace";
import { MirroredKv, seededRandom } from "@cfs/storage";
import type { Io } from "@cfs/storage";

import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { SimKernel } from "./sim-kernel.ts";

/** KiB for each write. */
export type WrittenKib = Record<"journals" | "zeros" | "fragments" | "states", number>;

/** Without a batch it is a flush. */
interface StoreCall {
  readonly atMs: number;
  readonly batch: readonly KvWrite[] | null;
}

/** It is not in the first shard, which has a sixth replica. */
const folder = "/b";
/** All is packed and stored so long after the last write. */
const settleUs = 20e6;

export class WrittenBytes {
  readonly #cluster: SimCluster;
  #kernel!: SimKernel;
  #bytes = { journals: 0, zeros: 0, fragments: 0 };

  private constructor() {
    const sim = new Simulation({ seed: 1 });
    const plan = {
      ...drawMountPlan(sim.random),
      ...{ serverCount: 6, driveCount: 3, placement: { shardCount: 6, isScattered: false }, defragments: false, hasUsualSizes: true },
      ...{ logFileBytes: 32 << 20, logChunkBytes: 1 << 20, compactBytes: 8 << 20, runsMax: 256, isLogMirrored: true },
    };
    this.#cluster = new SimCluster({ sim, plan, rules: standardMountRules, filterIo: (io) => this.#counting(io) });
    this.#cluster.wires.delayUs = () => 50;
  }

  /** The journals have been through one file, so they have spares. */
  static async open(): Promise<WrittenBytes> {
    const bed = new WrittenBytes();
    const cluster = bed.#cluster;
    await cluster.start();
    bed.#kernel = new SimKernel(cluster.sim, await cluster.finish("the mount waits", cluster.mount()));
    await cluster.finish("the mkdir waits", bed.#kernel.mkdir(folder));
    await bed.#write(1_100, 500, 28 << 10);
    return bed;
  }

  /** Writes each block of a new file once, in scattered order. */
  async measure(count: number, perSecond: number): Promise<WrittenKib> {
    const { sim, servers } = this.#cluster;
    const calls = servers.list.map(({ store }) => {
      const list: StoreCall[] = [];
      store.onCall = (batch) => void list.push({ atMs: sim.nowUs / 1000, batch });
      return list;
    });
    this.#bytes = { journals: 0, zeros: 0, fragments: 0 };
    await this.#write(count, perSecond, 4096);
    const bytes = { ...this.#bytes, states: 0 };
    for (const list of calls) bytes.states += await storedBytes(list);
    return Object.fromEntries(Object.entries(bytes).map(([kind, sum]) => [kind, sum / count / 1024])) as WrittenKib;
  }

  async #write(count: number, perSecond: number, sizeBytes: number): Promise<void> {
    const cluster = this.#cluster;
    const { sim } = cluster;
    const file = await cluster.finish("the open waits", this.#kernel.open(`${folder}/${sim.nowUs}`, "w"));
    const beginUs = sim.nowUs;
    for (let at = 0; at < count; at++) {
      // No compression or dedupe gains anything.
      const content = createHash("shake128", { outputLength: sizeBytes }).update(`${beginUs} ${at}`).digest();
      let isDone = false;
      const synced = file.write(((at * 1_000_003) % count) * sizeBytes, content).then(() => file.sync());
      await Promise.all([synced.finally(() => (isDone = true)), sim.run(sim.nowUs + 60e6, () => isDone)]);
      await sim.run(Math.max(sim.nowUs, beginUs + ((at + 1) * 1e6) / perSecond));
    }
    await cluster.finish("the close waits", file.close());
    await sim.run(sim.nowUs + settleUs);
  }

  #counting(io: Io): Io {
    const write = io.write.bind(io);
    io.write = (file, views, offsetBytes) => {
      const kind = file.path.includes("/filling-") ? "zeros" : file.path.includes("/journal/") ? "journals" : "fragments";
      for (const { length } of views) this.#bytes[kind] += length;
      // The file reads as zeros anyway, and they would take a gigabyte.
      return kind === "zeros" ? Promise.resolve() : write(file, views, offsetBytes);
    };
    return io;
  }
}

function bytesOfProcess(): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
}

async function storedBytes(calls: readonly StoreCall[]): Promise<number> {
  // The kernel counts nothing in a tmpfs.
  await using scratch = await mkdtempDisposable("/var/tmp/cfs-states-");
  const clock = new ManualClock({ startMs: 0 });
  await using store = await MirroredKv.open(
    { clock, log: silentLogger, notes: { random: seededRandom(1), isAllowed: () => true } },
    [1, 2, 3].map((copy) => `${scratch.path}/${copy}`),
    { onMemberFailed: () => undefined, onResync: () => undefined },
    { storeId: "counted" },
  );
  const before = bytesOfProcess();
  for (const { atMs, batch } of calls) {
    clock.advance(Math.max(0, atMs - clock.monotonicMs()));
    if (batch === null || store.isWriting) await store.flush({ sync: true });
    if (batch !== null) store.write(batch);
  }
  await store.flush({ sync: true });
  return bytesOfProcess() - before;
}
