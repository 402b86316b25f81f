/**
 * Needs root and FUSE. A real server reads as many records for the same work on ten times the data.
 */
import { mkdtempDisposableSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { rulesVersionMax, rulesVersionMin } from "@cfs/namespace";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { builtBed, cloneBed } from "./built-bed.ts";
import { firstStart, start } from "./daily-steps.ts";
import { rowOf, tableOf } from "./figures.ts";
import type { Figure } from "./figures.ts";
import { Progress } from "./progress.ts";
import type { SizeBed } from "./size-bed.ts";
import { deleteHalf, free, fsck, rebuild } from "./story-steps.ts";

const reason = whyNoMounts();
if (reason !== null) console.warn(`test/size/size.test.ts is skipped: ${reason}`);

const reclaimerRead = "the reclaimer read for a segment";

/** The caches of the small bed would have all its records from the steps before. */
async function coldDelete(bed: SizeBed): Promise<Figure[]> {
  await bed.umount();
  await start(bed);
  const figures = await deleteHalf(bed);
  // The small delete is one page of the reclaimer, which is cheaper. So that has its own bound.
  const reclaimed = figures.find(({ name }) => name === reclaimerRead)?.value ?? NaN;
  return figures.map((one) => (one.name === "read for a segment" ? { ...one, value: one.value - reclaimed } : one));
}

async function countsOf(albumCount: number, rulesVersion: number): Promise<(Figure & { readonly step: string })[]> {
  using folder = mkdtempDisposableSync(join(tmpdir(), "cfs-size-"));
  const progress = new Progress(() => undefined);
  const options = { folder: realpathSync(folder.path), progress, patienceMs: 180_000, serverFlags: ["--memory", "1GiB"] };
  const shape = { albumCount, segmentsPerAlbum: 32, shardCount: 2, serverCount: 1, rulesVersion };
  await using bed = cloneBed(await builtBed(shape, options), options);
  const figures = [];
  try {
    await firstStart(bed);
    for (const [step, run] of Object.entries({ start, free, rebuild, coldDelete, fsck }))
      figures.push(...(await run(bed)).map((figure) => ({ step, ...figure })));
  } catch (cause) {
    throw new Error(`a step has failed with ${albumCount} albums\n${bed.logs}`, { cause });
  }
  return figures.filter(({ unit }) => unit.startsWith("records"));
}

test.skipIf(reason !== null)(
  "an upgraded server restarts, rebuilds, deletes and checks at the cost of a small new one",
  { timeout: 600_000 },
  async () => {
    const runs = [countsOf(8, rulesVersionMax), countsOf(80, rulesVersionMin)] as const;
    // Both clean up before one fails the test.
    await Promise.allSettled(runs);
    const [small, large] = await Promise.all(runs);
    const rows = large.map((figure, at) => rowOf(figure.step, figure, small[at]?.value ?? null));
    expect(rows.find(({ name }) => name === reclaimerRead)?.value, tableOf(rows)).toBeLessThan(20);
    // On so small a bed, a walk of all files would still meet the goal of 10,000 records.
    const missed = rows.filter(({ step, isMet, ratio }) => isMet === false || (step === "free" && ratio !== 1));
    expect([rows.length, missed], tableOf(rows)).toEqual([9, []]);
  },
);
