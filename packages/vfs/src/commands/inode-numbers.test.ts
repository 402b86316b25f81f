import { inodeNumber, rootInode, silentLogger, shardKeyOf } from "@cfs/core";
import type { GrantedLease, InodeNumber, Name } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Placement } from "@cfs/namespace";
import { expect, test } from "vitest";
import { Miss } from "../ports/miss.ts";
import type { Remote } from "../ports/remote.ts";
import { InodeNumbers } from "./inode-numbers.ts";
import type { NewPlace } from "./inode-numbers.ts";

const oneShard: Placement = { shardCount: 1, isScattered: false };

function opened(size: number, placement = oneShard): { readonly numbers: InodeNumbers; readonly asked: number[] } {
  let next = 10;
  const asked: number[] = [];
  const takeGrant = async (shard: number): Promise<{ begin: number; end: number }> => {
    asked.push(shard);
    next += size;
    return { begin: next - size, end: next };
  };
  const remote = { takeGrant, placement } as unknown as Remote;
  return { numbers: new InodeNumbers({ remote, logger: silentLogger, leases: { allows: () => true } }), asked };
}

function place(kind: NewPlace["kind"], parent: InodeNumber, name = "a"): NewPlace {
  return { kind, parent, name: name as Name, above: () => rootInode };
}

function fresh(slot: number): GrantedLease {
  return { key: slot, mode: "write", number: 1 };
}

test("gives every number once, asks early for more, and never runs dry while the server answers", async () => {
  const { numbers, asked } = opened(10);
  expect(() => numbers.peek(place("file", rootInode))).toThrow(Miss);
  await numbers.refill(0);
  const seen = new Set<number>();
  for (let at = 0; at < 100; at++) {
    const ino = numbers.peek(place("file", rootInode));
    seen.add(ino);
    numbers.take(ino);
    await Promise.resolve();
    await Promise.resolve();
  }
  expect(seen.size).toBe(100);
  expect(asked.length).toBeGreaterThan(9);
});

test("a file gets the slot of its parent, a directory one that nobody else uses", async () => {
  const { numbers } = opened(1000);
  await numbers.refill(0);
  const parent = inodeNumber(5, 77);
  expect(shardKeyOf(numbers.peek(place("directory", parent)))).toBe(77);
  numbers.addSlots([fresh(99)]);
  expect(shardKeyOf(numbers.peek(place("file", parent)))).toBe(77);
  expect(shardKeyOf(numbers.peek(place("directory", parent)))).toBe(99);
});

test("a directory of another shard gets its number from there, and stays at home when no slot is free", async () => {
  const { numbers, asked } = opened(1000, { shardCount: 2, isScattered: true });
  const parent = inodeNumber(5, 76);
  const made = place("directory", parent);
  expect(() => numbers.peek(made)).toThrow(Miss);
  await numbers.refill(1);
  expect(() => numbers.peek(made)).toThrow(Miss);
  await numbers.refill(0);
  expect(shardKeyOf(numbers.peek(made))).toBe(76);
  numbers.addSlots([fresh(98), fresh(99)]);
  const ino = numbers.peek(made);
  expect(shardOf(ino, 2)).toBe(1);
  expect(shardKeyOf(ino)).toBe(99);
  expect(asked).toEqual([1, 0]);
});

test("a lost session voids its ranges, also one that is on its way", async () => {
  const { numbers } = opened(10);
  const coming = numbers.refill(0);
  numbers.reset();
  await coming;
  expect(() => numbers.peek(place("file", rootInode))).toThrow(Miss);
  await numbers.refill(0);
  expect(numbers.peek(place("file", rootInode))).toBeGreaterThan(0);
});

/** Makes directories in the root. No answer of a server comes unless it waits. */
async function burst(numbers: InodeNumbers, count: number): Promise<{ readonly waitCount: number; readonly shards: number[] }> {
  const shards: number[] = [];
  let waitCount = 0;
  while (shards.length < count) {
    try {
      const ino = numbers.peek(place("directory", rootInode));
      numbers.take(ino);
      shards.push(shardOf(ino, 64));
    } catch (reason) {
      if (!(reason instanceof Miss) || reason.lack.record !== null) throw reason;
      waitCount++;
      await reason.lack.until();
    }
  }
  return { waitCount, shards };
}

function withManyShards(): InodeNumbers {
  const { numbers } = opened(1000, { shardCount: 64, isScattered: false });
  numbers.addSlots(Array.from({ length: 64 }, (_, shard) => fresh(64 + shard)));
  return numbers;
}

test("a burst of directories in the root waits twice, and each gets a shard of its own", async () => {
  const { waitCount, shards } = await burst(withManyShards(), 16);
  expect([waitCount, new Set(shards).size]).toEqual([2, 16]);
});

test("the round leaves out the first of many shards", async () => {
  const { numbers } = opened(1000, { shardCount: 128, isScattered: false });
  numbers.addSlots(Array.from({ length: 128 }, (_, shard) => fresh(128 + shard)));
  for (let shard = 0; shard < 128; shard++) await numbers.refill(shard);
  const shards = Array.from({ length: 128 }, () => {
    const ino = numbers.peek(place("directory", rootInode));
    numbers.take(ino);
    return shardOf(ino, 128);
  });
  expect([new Set(shards).size, shards.includes(0)]).toEqual([127, false]);
});

test("a longer burst waits no more, shares its shards evenly, and takes new ones when they come", async () => {
  const numbers = withManyShards();
  const { waitCount, shards } = await burst(numbers, 190);
  expect(waitCount).toBe(2);
  const shares = Map.groupBy(shards, (shard) => shard);
  expect(Array.from(shares.values(), ({ length }) => length)).toEqual(Array.from({ length: 19 }, () => 10));
  const later = await burst(numbers, 8);
  expect([later.waitCount, later.shards.filter((shard) => shares.has(shard))]).toEqual([0, []]);
});

test("a mount that fills one shard after the other waits only in the first of them", async () => {
  const [counts, coming] = [new Map<number, number>(), [] as { readonly dueAt: number; readonly give: () => void }[]];
  let at = 0;
  // As a server, it grants 256 numbers first. Each answer takes as long as 200 files.
  const takeGrant = (shard: number): Promise<{ begin: number; end: number }> => {
    const begin = counts.get(shard) ?? 1;
    const end = begin + (begin === 1 ? 256 : 2_048);
    counts.set(shard, end);
    return new Promise((resolve) => coming.push({ dueAt: at + 200, give: () => resolve({ begin, end }) }));
  };
  const remote = { takeGrant, placement: { shardCount: 64, isScattered: false } } as unknown as Remote;
  const numbers = new InodeNumbers({ remote, logger: silentLogger, leases: { allows: () => true } });
  numbers.addSlots(Array.from({ length: 64 }, (_, shard) => fresh(64 + shard)));
  const [waitsAt, shards] = [[] as number[], new Set<number>()];
  for (let parent = inodeNumber(5, 77); at < 10_000;) {
    while ((coming[0]?.dueAt ?? Infinity) <= at) coming.shift()?.give();
    await Promise.resolve();
    try {
      const ino = numbers.peek({ ...place(at % 700 === 0 ? "directory" : "file", parent), above: () => inodeNumber(4, 77) });
      numbers.take(ino);
      shards.add(shardOf(ino, 64));
      if (at++ % 700 === 0) parent = ino;
    } catch (reason) {
      if (!(reason instanceof Miss) || reason.lack.record !== null) throw reason;
      waitsAt.push(at);
      const granted = reason.lack.until();
      for (const { give } of coming.splice(0)) give();
      await granted;
    }
  }
  expect([shards.size, waitsAt]).toEqual([5, [0, 256]]);
});

test.each([
  // The round passes the shard of the parent once.
  [600, 100_000, 39],
  [600, 100, 17],
  [50, 100_000, 1],
])("of 40 siblings with %d files of %d bytes, %d leave the shard of their parent", async (fileCount, sizeBytes, awayCount) => {
  const { numbers } = opened(100_000, { shardCount: 64, isScattered: false });
  numbers.addSlots(Array.from({ length: 64 }, (_, shard) => fresh(64 + shard)));
  for (let shard = 0; shard < 64; shard++) await numbers.refill(shard);
  const made = (kind: NewPlace["kind"], parent: InodeNumber): InodeNumber => {
    const ino = numbers.peek({ ...place(kind, parent), above: () => inodeNumber(4, 77) });
    numbers.take(ino);
    return ino;
  };
  const shards = Array.from({ length: 44 }, () => {
    const directory = made("directory", inodeNumber(5, 77));
    for (let count = 0; count < fileCount; count++) numbers.fills.noteBytes(shardOf(made("file", directory), 64), sizeBytes);
    return shardOf(directory, 64);
  });
  expect(shards.slice(4).filter((shard) => shard !== 77 % 64).length).toBe(awayCount);
});
