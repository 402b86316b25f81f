/** Keys and sums under random changes, during the first pass, and after damage. */
import type { SegmentId } from "@cfs/core";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { derivedPassKey, placeKey, placeRange } from "../format/keys.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithDerivedKeys } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { checkDerived } from "./check-derived.ts";
import { isDerivedKey } from "./derivations.ts";
import { sumCodec } from "./derived-format.ts";
import { listDerived, nextPassStep, segmentSums } from "./derived-scans.ts";
import type { DerivedPage } from "./derived-scans.ts";
import { totalKey } from "./segment-sums.ts";

const placeOf = (id: number, drive: number) => ({ drive, container: 1000 - id, offsetBytes: 0 });

class Bed {
  readonly kv = new MemoryKv();
  state = new KvState(this.kv, { segments: 2 });

  /** Older rules have stored these segments. */
  constructor(ids: readonly number[]) {
    const drives = [0, 1, 2, 3].map((index) => ({ index, id: `d${index}`, node: 1, state: "ok" as const }));
    this.run({ type: "format", clusterId: "test", shard: 0, shardCount: 1, drives, uid: 0, gid: 0, time: { sec: 0, nsec: 0 } });
    this.run({ type: "raiseRules", version: rulesWithDerivedKeys - 1 });
    for (const id of ids) this.add(id as SegmentId);
  }

  run(command: Command): number {
    return applyCommand(this.state, command, { clientId: null, payloadIndex: null }).errno;
  }

  add(id: SegmentId): void {
    const chunks = [{ storedOffsetBytes: 0, storedBytes: 4000, rawBytes: 4000, codec: 0 }];
    const segment = {
      id,
      k: 1,
      m: 1,
      fragmentBytes: 4096,
      segmentBytes: 4096,
      chunks,
      places: [placeOf(id, 0), placeOf(id, id <= 5 ? 1 : 2)],
    };
    this.run({ type: "publish", segment, swaps: [] });
  }

  restart(): void {
    this.kv.write(this.state.encodeDirty());
    this.state = new KvState(this.kv, { segments: 2 });
  }

  async upgrade(): Promise<void> {
    this.run({ type: "raiseRules", version: rulesWithDerivedKeys });
    while (this.state.derived.isPassDue) this.run(await nextPassStep(this.state, 7));
    this.restart();
  }

  async findings() {
    this.restart();
    return (await Array.fromAsync(checkDerived(this.kv))).flat();
  }

  async idsOn(drive: number): Promise<number[]> {
    const ids: number[] = [];
    for (let page: DerivedPage | undefined; page?.next !== null;) {
      page = await listDerived(this.state, placeRange(drive), page?.next ?? null, 3);
      ids.push(...page.entries.map(({ segment }) => segment.id));
    }
    return ids;
  }
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

test("keys and sums are exact at each moment of a first pass that other commands overtake", async () => {
  const kinds = ["add", "add", "drop", "move", "use", "evict", "step", "step", "again", "check"] as const;
  const actions = fc.array(fc.tuple(fc.constantFrom(...kinds), fc.integer({ min: 1, max: 20 })), { minLength: 30, maxLength: 60 });
  const property = fc.asyncProperty(actions, async (drawn) => {
    const bed = new Bed([2, 3, 5, 8, 9, 12, 15, 16]);
    bed.run({ type: "raiseRules", version: rulesWithDerivedKeys });
    const steps = [await nextPassStep(bed.state, 2)];
    for (const [kind, number] of drawn) {
      const [segment, copy] = [number as SegmentId, { blob: "b".repeat(32), offsetBytes: 0, tableBytes: 1 }];
      const more = [{ chunkIndex: 0, delta: 700 }];
      if (kind === "add") bed.add(segment);
      if (kind === "drop") bed.run({ type: "dropSegment", segment });
      if (kind === "move") bed.run({ type: "relocate", segment, fragment: 0, from: placeOf(number, 0), to: placeOf(number, 3) });
      if (kind === "use")
        bed.run({
          type: "mend",
          items: [
            { kind: "segment", segment, refs: more },
            { kind: "extentBytes", segment, bytes: more },
          ],
        });
      if (kind === "evict")
        bed.run({
          type: "changeTier",
          changes: [
            { kind: "copy", segment, copy },
            { kind, segment, blob: copy.blob },
          ],
        });
      if (kind === "step" || kind === "again") bed.run(steps[kind === "step" ? steps.length - 1 : number % steps.length]);
      if (kind === "step") steps.push(await nextPassStep(bed.state, 2));
      expect(kind === "check" ? await bed.findings() : []).toEqual([]);
    }
    await bed.upgrade();
    expect([await bed.findings(), bed.state.derived.uncountedCount]).toEqual([[], 0]);
  });
  await fc.assert(property, { seed: 1, numRuns: 40 });
});

test("older rules store no key, and list the same by a walk", async () => {
  const bed = new Bed(upTo(10));
  expect(bed.run(await nextPassStep(bed.state, 7))).not.toBe(0);
  expect([await bed.idsOn(1), await segmentSums(bed.state)]).toEqual([upTo(5), null]);
  expect(bed.state.encodeDirty().filter(({ key }) => isDerivedKey(key))).toEqual([]);
});

test.each([30, 300])("among %i segments a drive lists its own in their order on it, and reads no others", async (count) => {
  const bed = new Bed(upTo(count));
  await bed.upgrade();
  const gets = vi.spyOn(bed.kv, "get");
  expect(await bed.idsOn(1)).toEqual([5, 4, 3, 2, 1]);
  expect((await segmentSums(bed.state))?.drives.map(({ fragmentCount }) => fragmentCount)).toEqual([count, 5, count - 5]);
  expect(await bed.findings()).toEqual([]);
  expect(gets.mock.calls.length).toBeLessThan(20);
});

test.each([
  ["a missing key", placeKey(placeOf(2, 1), 2 as SegmentId), null],
  ["a key too many", placeKey(placeOf(7, 1), 7 as SegmentId), new Uint8Array()],
  ["a key without a segment", placeKey(placeOf(70, 1), 70 as SegmentId), new Uint8Array()],
  ["a short key", "p\0", new Uint8Array()],
  ["a wrong sum", totalKey, sumCodec.encode({ amounts: [1, 9], mendCount: 0 })],
  ["an unreadable sum", totalKey, Uint8Array.of(9)],
  ["a lost cursor", derivedPassKey, null],
])("%s is found, and its repair may come late and twice", async (_, key, value) => {
  const bed = new Bed(upTo(10));
  await bed.upgrade();
  bed.kv.write([{ key, value }]);
  const items = (await bed.findings()).map(({ mend }) => mend);
  expect(items).not.toEqual([]);
  expect(Math.max(...(await bed.idsOn(1)))).toBe(5);
  for (const segment of [8, 9, 10]) bed.run({ type: "dropSegment", segment: segment as SegmentId });
  bed.run({ type: "mend", items: [...items, ...items] });
  await bed.upgrade();
  expect([await bed.findings(), await bed.idsOn(1)]).toEqual([[], [5, 4, 3, 2, 1]]);
});
