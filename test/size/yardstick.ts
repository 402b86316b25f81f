/** The workloads of test/bench/run-workloads.sh on a bed, against servers without files. */
import { join } from "node:path";
import { builtBed, cloneBed } from "./built-bed.ts";
import type { Figure } from "./figures.ts";
import type { SizeBed } from "./size-bed.ts";

type Result = { readonly step: string } & Partial<Record<"MBps" | "iops" | "ops" | "secs" | "errs" | "badblocks" | "rc", number>>;

const script = join(import.meta.dirname, "../bench/run-workloads.sh");
const roundCount = 3;

async function speedsOf(bed: SizeBed): Promise<{ readonly step: string; readonly speed: number }[]> {
  await bed.mount();
  const output = await bed.finish("the yardstick", bed.spawn([script, bed.mountpoint, process.env["CHUNKS"] ?? "A B C D"]));
  return output
    .trim()
    .split("\n")
    .map((line) => {
      const { step, MBps, iops, ops, secs = NaN, errs, badblocks, rc } = JSON.parse(line) as Result;
      const speed = MBps ?? iops ?? ops ?? 1 / secs;
      if (errs || badblocks || rc || Number.isNaN(speed)) throw new Error(`a step of the yardstick has failed: ${line}`);
      return { step, speed };
    });
}

/** The two take turns, and the median of each step counts. */
export async function yardstick(bed: SizeBed): Promise<Figure[]> {
  const options = { ...bed.options, folder: join(bed.base, "empty") };
  await using empty = cloneBed(await builtBed({ ...bed.layout.shape, albumCount: 0 }, options), options);
  empty.driveBytes = bed.driveBytes;
  await empty.start();
  await empty.settle();
  const ratios = new Map<string, number[]>();
  for (let round = 0; round < roundCount; round++) {
    const [full, base] = [await speedsOf(bed), await speedsOf(empty)];
    full.forEach(({ step, speed }, at) => ratios.set(step, [...(ratios.get(step) ?? []), speed / (base[at]?.speed ?? NaN)]));
  }
  await bed.settle();
  return Array.from(ratios, ([step, all]) => {
    const value = all.toSorted((one, other) => one - other)[roundCount >> 1] ?? NaN;
    return { name: `${step}, against an empty server`, unit: "times", value, goal: { min: 0.8 } };
  });
}
