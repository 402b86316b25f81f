/**
 * Three programs change containers on a small device, and the power fails after each request in
 * turn. Then one copy of the tables or a label may be damaged too.
 */
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { blockBytes } from "../device/io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { nullIfMissing } from "../segment/container-files.ts";
import { labelBlocksOf } from "./device-search.ts";
import { DeviceBed, sectorsPerBlock } from "./testing/device-bed.ts";
import { decodeTable } from "./area-format.ts";

const seeds = Array.from({ length: process.env["CFS_LONG"] === "1" ? 60 : 3 }, (_, seed) => seed + 1);
const [blocksMax, stepCount] = [96, 22];

/** What a container may show after a power cut. */
class Model {
  name: "unsure" | "there" | "gone" = "unsure";
  readonly now = Array<number>(blocksMax).fill(0);
  readonly allowed = this.now.map(() => new Set([0]));
  /** An older copy of a table can undo a free. That wastes space, and shows nothing foreign. */
  readonly freed = this.now.map(() => new Set<number>());

  change(begin: number, end: number, tag: number): void {
    for (let block = begin; block < end; block++) {
      if (tag === 0) this.freed[block]!.add(this.now[block]!);
      this.now[block] = tag;
      this.allowed[block]!.add(tag);
    }
  }

  synced(): void {
    this.now.forEach((tag, block) => {
      this.allowed[block] = new Set([tag]);
      if (tag !== 0) this.freed[block]!.clear();
    });
  }
}

async function work(bed: DeviceBed, models: Map<number, Model>, actor: number, seed: number): Promise<void> {
  const [random, { io }] = [seededRandom(seed * 10 + actor), bed];
  const below = (count: number): number => Math.floor(random.next() * count);
  const unlessFull = (reason: unknown): null => {
    if (CfsError.from(reason).code !== "NO_SPACE") throw reason;
    return null;
  };
  for (let [step, number] = [0, actor * 100]; step < stepCount;) {
    const model = new Model();
    models.set(++number, model);
    const file = await bed.open(number, true).catch(unlessFull);
    step++;
    if (file === null) continue;
    await io.syncDirectory("/d/segments");
    model.name = "there";
    for (let left = 3 + below(10); left > 0 && step++ < stepCount; left--) {
      const [begin, action] = [below(blocksMax), below(10)];
      const count = 1 + below(blocksMax - begin);
      if (action < 4) {
        const allocated = await io.allocate(file, begin * blockBytes, count * blockBytes).catch(unlessFull);
        if (allocated !== null) model.change(begin, begin + count, number * 1000 + step);
        if (allocated !== null) await bed.write(file, begin, count, number * 1000 + step);
      } else if (action < 7) {
        model.change(begin, action === 6 ? blocksMax : begin + count, 0);
        await (action === 6 ? io.truncate(file, begin * blockBytes) : io.punch(file, begin * blockBytes, count * blockBytes));
      }
      if (below(2) === 0) await io.syncData(file).then(() => model.synced());
    }
    if (below(2) === 0) {
      model.name = "unsure";
      model.change(0, blocksMax, 0);
      await io.unlink(bed.pathOf(number));
      model.name = "gone";
    }
    await io.close(file);
  }
}

/** Of each area whose other copy is whole. A torn copy and a damaged one are two faults. */
async function damage(bed: DeviceBed, copy: 0 | 1): Promise<void> {
  const { host, layout, name } = bed;
  await host.overwrite(name.path, labelBlocksOf(name.sizeBytes)[copy] * blockBytes + 20, Buffer.from("damage"));
  for (let area = 0; area < layout.areaCount; area++) {
    const other = await host.readBlock(name, layout.firstBlockOf(area, copy === 0 ? 1 : 0));
    if (decodeTable(layout, area, other) !== null)
      await host.overwrite(name.path, layout.firstBlockOf(area, copy) * blockBytes + 42, Buffer.from("damage"));
  }
}

async function findings(bed: DeviceBed, models: Map<number, Model>, isDamaged: boolean): Promise<string[]> {
  const found: string[] = [];
  for (const [number, model] of models) {
    const file = await bed.open(number).catch(nullIfMissing);
    if (model.name === (file === null ? "there" : "gone")) found.push(`container ${number} should be ${model.name}`);
    if (file === null) continue;
    const tags = await bed.read(file, 0, blocksMax);
    for (let sector = 0; sector < blocksMax * sectorsPerBlock; sector++) {
      const [block, tag] = [Math.floor(sector / sectorsPerBlock), tags[sector] ?? 0];
      if (!model.allowed[block]!.has(tag) && !(isDamaged && model.freed[block]!.has(tag))) found.push(`${number}/${block} has ${tag}`);
    }
    await bed.io.close(file);
    await bed.io.unlink(bed.pathOf(number));
  }
  // Nothing leaks, and the next owner sees nothing of the last one.
  const [{ totalBytes, freeBytes }, all] = [bed.device.facts, await bed.open(9999, true)];
  await bed.io.allocate(all, 0, freeBytes);
  const tags = await bed.tags(all, 0, freeBytes / blockBytes);
  if (freeBytes !== totalBytes || tags.join() !== "0") found.push(`${freeBytes} of ${totalBytes} are free, with ${tags.join()}`);
  return [...new Set(found)];
}

/** Null if the work has ended before the cut. */
async function cutAt(seed: number, cut: number, damaged: 0 | 1 | null): Promise<string[] | null> {
  const [order, waiting] = [seededRandom(seed), new Array<() => void>()];
  let isHeld = false;
  const schedule = (settle: () => void): void => void (isHeld ? waiting.push(settle) : queueMicrotask(settle));
  const [bed, models] = [await DeviceBed.open({ random: seededRandom(seed * 10_000 + cut), schedule }), new Map<number, Model>()];
  isHeld = true;
  const working = Promise.allSettled([1, 2, 3].map((actor) => work(bed, models, actor, seed)));
  for (let count = 0; count < cut; count++) {
    await new Promise(setImmediate);
    const [settle] = waiting.splice(Math.floor(order.next() * waiting.length), 1);
    if (settle === undefined) {
      expect((await working).filter(({ status }) => status === "rejected")).toEqual([]);
      return null;
    }
    settle();
  }
  await new Promise(setImmediate);
  bed.memory.crash();
  isHeld = false;
  for (const settle of waiting) settle();
  for (const result of await working) if (result.status === "rejected") expect(result.reason).toBeInstanceOf(CfsError);
  if (damaged !== null) await damage(bed, damaged);
  await bed.attach();
  return findings(bed, models, damaged !== null);
}

test.each(seeds)("a power cut at each request loses nothing that was synced, and shows nothing foreign: seed %i", async (seed) => {
  let cut = 0;
  for (let found: string[] | null = []; found !== null; cut++) {
    found = await cutAt(seed, cut, null);
    expect([cut, found ?? []]).toEqual([cut, []]);
    expect([cut, "damaged", (await cutAt(seed, cut, cut % 2 === 0 ? 0 : 1)) ?? []]).toEqual([cut, "damaged", []]);
  }
  expect(cut).toBeGreaterThan(100);
});
