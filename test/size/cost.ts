/** What a piece of work costs the servers of a bed, until they are at rest again. */
import { adminService } from "@cfs/api";
import { formatCount } from "@cfs/core";
import { flat } from "./figures.ts";
import type { Figure } from "./figures.ts";
import type { SizeBed } from "./size-bed.ts";

export interface Cost {
  readonly recordCount: number;
  readonly byWorker: ReadonlyMap<string, number>;
  readonly cpuSec: number;
  /** Of the work alone. */
  readonly seconds: number;
  /** Of the largest server. */
  readonly memory: Figure;
}

export function memoryFigure(peakBytes: number): Figure {
  return { name: "peak memory", unit: "MiB", value: peakBytes / 2 ** 20, goal: { ...flat, max: 1_024 } };
}

export async function costOf(bed: SizeBed, work: () => Promise<unknown>): Promise<Cost> {
  const listWorkers = async () => (bed.running.length === 0 ? [] : (await bed.call(adminService.workerList, {})).workers);
  const cpuBefore = new Map(bed.running.map(({ process }) => [process, process.cpuSec]));
  const [workersBefore, countBefore, beganMs] = [await listWorkers(), bed.tally.sum("read"), performance.now()];
  for (const { process } of bed.running) process.forgetPeak();
  await work();
  const seconds = (performance.now() - beganMs) / 1000;
  if (!bed.isSpent) await bed.settle();
  const recordCount = bed.tally.sum("read") - countBefore;
  const byWorker = new Map<string, number>();
  for (const { node, name, readCount } of await listWorkers()) {
    const before = workersBefore.find((one) => one.node === node && one.name === name)?.readCount ?? 0;
    byWorker.set(name, (byWorker.get(name) ?? 0) + readCount - before);
  }
  const shares = [...byWorker].filter(([, count]) => count > recordCount / 100).map(([name, count]) => `, ${name} ${formatCount(count)}`);
  bed.options.progress.say(`read ${formatCount(recordCount)} records${shares.join("")}`);
  return {
    recordCount,
    byWorker,
    seconds,
    cpuSec: bed.running.reduce((sum, { process }) => sum + process.cpuSec - (cpuBefore.get(process) ?? 0), 0),
    memory: memoryFigure(Math.max(...bed.running.map(({ process }) => process.lookAtPeakBytes()))),
  };
}
