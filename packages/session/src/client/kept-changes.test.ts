import { describe, expect, test } from "vitest";
import type { ClientId } from "@cfs/core";
import { KeptChanges, keptMemoryBytes, readKept } from "./kept-changes.ts";
import type { KeptRecord } from "./kept-changes.ts";

const by = { clientId: "a".repeat(32) as ClientId, server: "127.0.0.1:9400", mountpoint: "/mnt/ü", sessionVersion: 4 };

/**
 * Memory with `roomBytes` of pages. Sparse, like a file: the whole length costs nothing before it
 * is touched.
 */
class Region {
  readonly memory = new ArrayBuffer(keptMemoryBytes);
  reservedBytes = 0;
  readonly #roomBytes: number;

  constructor(roomBytes = Number.MAX_SAFE_INTEGER) {
    this.#roomBytes = roomBytes;
  }

  reserve(_offset: number, lengthBytes: number): boolean {
    if (this.reservedBytes + lengthBytes > this.#roomBytes) return false;
    this.reservedBytes += lengthBytes;
    return true;
  }

  release(_offset: number, lengthBytes: number): void {
    this.reservedBytes -= lengthBytes;
  }
}

function begun(region: Region): KeptChanges {
  const kept = KeptChanges.over(region);
  if (kept === null) throw new Error("no room");
  kept.begin(by);
  return kept;
}

function seqs(region: Region): number[] {
  return readKept(region.memory)?.changes.map(({ seq }) => seq) ?? [];
}

describe("kept changes", () => {
  test("are there with their payloads until they are released", () => {
    const region = new Region();
    const kept = begun(region);
    expect(readKept(region.memory)).toEqual({ by, owner: null, changes: [] });
    const slab = kept.allocate(4096);
    slab?.fill(7);
    const large = 2 ** 40 + 5;
    const first = kept.add(large, Buffer.from("create"), []);
    kept.add(large + 1, Buffer.from("write"), [(slab as Uint8Array).subarray(10, 20), Buffer.from("elsewhere")]);
    const found = readKept(region.memory);
    expect(found?.by).toEqual(by);
    expect(
      found?.changes.map(({ seq, head, payload }) => [seq, Buffer.from(head).toString(), Buffer.concat(payload).toString("latin1")]),
    ).toEqual([
      [large, "create", ""],
      [large + 1, "write", `${"\x07".repeat(10)}elsewhere`],
    ]);
    kept.release(first);
    expect(seqs(region)).toEqual([large + 1]);
    const next = { ...by, clientId: "b".repeat(32) as ClientId };
    kept.begin(next);
    expect(readKept(region.memory)).toEqual({ by: next, owner: null, changes: [] });
  });

  test("a slab that was freed has no pages until it is allocated again", () => {
    const region = new Region();
    const kept = begun(region);
    const [before, slab] = [region.reservedBytes, kept.allocate(1 << 20) as Uint8Array];
    kept.free(slab);
    expect(region.reservedBytes).toBe(before);
    expect(kept.allocate(1 << 20)?.byteOffset).toBe(slab.byteOffset);
    expect(region.reservedBytes).toBe(before + (1 << 20));
    expect(kept.allocate(1 << 20)?.byteOffset).not.toBe(slab.byteOffset);
  });

  test("any number of them pass through little memory, and a reader finds those on their way at each moment", () => {
    const region = new Region();
    const kept = begun(region);
    const onTheirWay: [seq: number, kept: KeptRecord | null][] = [];
    for (let seq = 1; seq <= 40_000; seq++) {
      onTheirWay.push([seq, kept.add(seq, new Uint8Array(1 + ((seq * 37) % 900)), [])]);
      while (onTheirWay.length > 200 + (seq % 50)) kept.release((onTheirWay.shift() as [number, KeptRecord])[1]);
      if (seq % 997 === 0) expect(seqs(region)).toEqual(onTheirWay.map(([one]) => one));
    }
    expect(region.reservedBytes).toBeLessThan(4 << 20);
  });

  test("without room there is no gap: nothing more is kept until all is durable", () => {
    const region = new Region(1 << 21);
    const kept = begun(region);
    const first = kept.add(1, new Uint8Array(100), []);
    const tooLarge = kept.add(2, new Uint8Array(2 << 20), []);
    const small = kept.add(3, new Uint8Array(10), []);
    expect([tooLarge, small]).toEqual([null, null]);
    expect(seqs(region)).toEqual([1]);
    for (const one of [first, tooLarge]) kept.release(one);
    expect(kept.add(4, new Uint8Array(10), [])).toBeNull();
    for (const one of [small, null]) kept.release(one);
    kept.add(5, new Uint8Array(10), []);
    expect(seqs(region)).toEqual([5]);
    expect(KeptChanges.over(new Region(4096))).toBeNull();
  });

  test("a session gets its owner while it has changes, and the next one does not inherit it", () => {
    const region = new Region();
    const [kept, owner] = [begun(region), { clusterId: "c".repeat(32), tenantId: "", ids: null }];
    kept.add(1, new Uint8Array(10), []);
    kept.nameOwner(owner);
    expect(readKept(region.memory)).toMatchObject({ by, owner, changes: [{ seq: 1 }] });
    kept.begin(by);
    expect(kept.owner).toBeNull();
  });

  test("what is damaged is refused", () => {
    const region = new Region();
    begun(region).add(1, new Uint8Array(10), [Buffer.from("x")]);
    const words = new Uint32Array(region.memory);
    words[(4096 + 36) >>> 2] = 0xffff_ffff;
    expect(() => readKept(region.memory)).toThrow("CORRUPT");
    words[4096 >>> 2] = 0;
    expect(() => readKept(region.memory)).toThrow("CORRUPT");
    words[1] = 3;
    expect(() => readKept(region.memory)).toThrow("NOT_SUPPORTED");
    words[0] = 1;
    expect(() => readKept(region.memory)).toThrow("CORRUPT");
    words[0] = 0;
    expect(readKept(region.memory)).toBeNull();
  });
});
