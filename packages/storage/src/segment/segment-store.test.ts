import { randomFillSync } from "node:crypto";
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { MemoryIo } from "../device/memory-io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { readSegmentTable } from "./chunk-table.ts";
import { containerName } from "./container-files.ts";
import { Containers } from "./containers.ts";
import { nativeCodec } from "./native-codec.ts";
import type { DrivePresence, FragmentDrive } from "./fragment-drive.ts";
import { LocalDrive } from "./local-drive.ts";
import { decodeOrigin, NativePacker } from "./native-packer.ts";
import { SegmentStore } from "./segment-store.ts";
import type { Damage } from "./segment-store.ts";
import type { StoredRange } from "./stored-range.ts";

const clusterId = "00112233445566778899aabbccddeeff";

/** One whose node can be away. */
class FarDrive implements FragmentDrive {
  readonly #drive: LocalDrive;
  presence: DrivePresence = "here";
  /** The node goes away as soon as something is stored. */
  isLeaving = false;
  /** Reads and writes wait for it. */
  thawed: Promise<void> | null = null;
  storedCount = 0;

  constructor(drive: LocalDrive) {
    this.#drive = drive;
  }

  get index(): number {
    return this.#drive.index;
  }

  get node(): number {
    return this.#drive.node;
  }

  get unusedBytes(): number {
    return this.#drive.unusedBytes;
  }

  #mustAnswer(): LocalDrive {
    if (this.isLeaving) this.presence = "away";
    if (this.presence !== "here") throw new CfsError("UNREACHABLE", `node ${this.node} does not answer`);
    return this.#drive;
  }

  async store(fragment: Uint8Array): ReturnType<FragmentDrive["store"]> {
    await this.thawed;
    this.storedCount++;
    return this.#mustAnswer().store(fragment);
  }

  async read(...wanted: Parameters<FragmentDrive["read"]>): Promise<void> {
    await this.thawed;
    return this.#mustAnswer().read(...wanted);
  }

  async free(...given: Parameters<FragmentDrive["free"]>): Promise<void> {
    this.storedCount--;
    return this.#mustAnswer().free(...given);
  }

  async oldContainers(): Promise<readonly number[]> {
    return this.#mustAnswer().oldContainers();
  }

  seal: FragmentDrive["seal"] = async (...given) => this.#mustAnswer().seal(...given);
  strays: FragmentDrive["strays"] = async (...given) => this.#mustAnswer().strays(...given);
  markSwept: FragmentDrive["markSwept"] = async (...given) => this.#mustAnswer().markSwept(...given);

  async trim(container: number, usedBytes: number): Promise<void> {
    return this.#mustAnswer().trim(container, usedBytes);
  }
}

class Node {
  readonly io: MemoryIo;
  readonly store: SegmentStore;
  readonly packer: NativePacker;
  readonly damages: Damage[] = [];

  constructor(io: MemoryIo) {
    this.io = io;
    this.store = new SegmentStore({ pool: io.pool, codec: nativeCodec, logger: silentLogger, clock: systemClock(), clusterId });
    this.packer = new NativePacker(io.pool, clusterId);
    this.store.onDamage = (damage) => this.damages.push(damage);
  }

  /** `nodeOf`: where a drive is. */
  static async start(driveCount: number, nodeOf: (drive: number) => number = () => 1): Promise<Node> {
    const node = new Node(new MemoryIo({ random: seededRandom(1) }));
    for (let index = 0; index < driveCount; index++) {
      await node.io.makeDirectory(`/d${index}`);
      const containers = await Containers.open(node.io, `/d${index}`);
      node.store.addDrive(new FarDrive(await LocalDrive.open(containers, { index, node: nodeOf(index), term: 1 })));
    }
    node.store.setTable(node.store.planner.writable);
    return node;
  }

  /** All drives of a node. */
  set(number: number, presence: DrivePresence): void {
    for (let index = 0; index < this.store.table.length; index++) {
      const drive = this.store.drive(index) as FarDrive | null;
      if (drive?.node === number) drive.presence = presence;
    }
  }

  /** Returns how to thaw the drives. */
  freeze(...drives: number[]): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const index of drives) (this.store.drive(index) as FarDrive).thawed = promise;
    return resolve;
  }

  async put(id: number, bytes: Uint8Array, mayGiveUp = false): Promise<Segment> {
    const layout = this.store.layout as { k: number; m: number };
    const packed = await this.packer.pack([{ views: [bytes], lengthBytes: bytes.length, ino: 65_537, offsetBytes: 8192 }], {
      id,
      generation: 1,
      ...layout,
    });
    const places = await this.store
      .write(id, layout, packed.fragmentBytes, packed.fragments, mayGiveUp)
      .finally(() => this.io.pool.give(packed.fragments));
    const chunks = packed.chunks.map(({ storedOffsetBytes, storedBytes, rawBytes, codec }) => ({
      storedOffsetBytes,
      storedBytes,
      rawBytes,
      codec,
      refs: 1,
      extentBytes: rawBytes,
    }));
    return {
      id: id as SegmentId,
      generation: 1,
      ...layout,
      fragmentBytes: packed.fragmentBytes,
      segmentBytes: packed.segmentBytes,
      places,
      chunks,
      liveBytes: 1,
      isShared: false,
    };
  }

  /** The bytes of all chunks, in order. */
  async get(segment: Segment): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (const { storedOffsetBytes, storedBytes } of segment.chunks)
      parts.push(take(await this.store.read(segment, storedOffsetBytes, storedBytes)));
    return Buffer.concat(parts);
  }

  async flip(segment: Segment, fragment: number, at: number): Promise<void> {
    const { drive, container, offsetBytes } = segment.places[fragment] as Segment["places"][number];
    const file = await this.io.open(`/d${drive}/segments/${containerName(container)}`, {
      direct: false,
      dataSync: false,
      create: false,
      exclusive: false,
      readOnly: false,
    });
    const byte = new Uint8Array(1);
    await this.io.read(file, byte, offsetBytes + at);
    byte[0] = (byte[0] as number) ^ 0x10;
    await this.io.write(file, [byte], offsetBytes + at);
    await this.io.close(file);
  }
}

function take(range: StoredRange): Buffer {
  const copy = Buffer.concat(range.parts);
  range.release();
  return copy;
}

let bytes: Uint8Array;
let node: Node;

beforeEach(async () => {
  bytes = randomFillSync(new Uint8Array(700_000));
  node = await Node.start(6);
});

describe("six drives", () => {
  test("what was stored is read back, whole and in parts, and memory is given back", async () => {
    const segment = await node.put(7, bytes);
    expect({ k: segment.k, m: segment.m }).toEqual({ k: 4, m: 2 });
    expect(new Set(segment.places.map(({ drive }) => drive)).size).toBe(6);
    expect((await node.get(segment)).equals(bytes)).toBe(true);
    const chunk = segment.chunks[1] as Segment["chunks"][number];
    const inner = take(await node.store.read(segment, chunk.storedOffsetBytes + 100, 5_000));
    const begin = segment.chunks[0]?.rawBytes as number;
    expect(inner.equals(bytes.subarray(begin + 100, begin + 5_100))).toBe(true);
    node.io.pool.assertNoLeak();
  });

  test("any two drives can be gone", async () => {
    const segment = await node.put(7, bytes);
    for (let first = 0; first < 6; first++) {
      for (let second = first + 1; second < 6; second++) {
        const gone = [first, second].map((drive) => [drive, node.store.removeDrive(drive) as FragmentDrive] as const);
        expect((await node.get(segment)).equals(bytes)).toBe(true);
        for (const [, drive] of gone) node.store.addDrive(drive);
      }
    }
    node.io.pool.assertNoLeak();
  });

  test("with three drives gone a read says so and gives memory back", async () => {
    const segment = await node.put(7, bytes);
    for (const drive of [0, 1, 2]) node.store.removeDrive(drive);
    await expect(node.get(segment)).rejects.toMatchObject({ code: "IO" });
    node.io.pool.assertNoLeak();
  });

  test("a flipped bit in a header or a payload is never served, is reported, and repaired", async () => {
    const segment = await node.put(7, bytes);
    for (const at of [3, 130, 4_000, 4_096, 50_000, segment.fragmentBytes + 4_000]) {
      const fresh = new Node(node.io);
      for (const drive of node.store.driveIndexes) fresh.store.addDrive(node.store.drive(drive) as FragmentDrive);
      const fragment = at % segment.k;
      await node.flip(segment, fragment, at);
      expect((await fresh.get(segment)).equals(bytes)).toBe(true);
      if (at <= segment.segmentBytes / segment.k) expect(fresh.damages.some((damage) => damage.fragment === fragment)).toBe(true);
      const place = await fresh.store.repair(segment, fragment);
      segment.places[fragment] = place as NonNullable<typeof place>;
    }
    node.io.pool.assertNoLeak();
  });

  test("a repaired fragment is as good as the first one", async () => {
    const segment = await node.put(7, bytes);
    for (let fragment = 0; fragment < 6; fragment++)
      segment.places[fragment] = (await node.store.repair(segment, fragment)) as Segment["places"][number];
    for (const drive of [1, 4]) node.store.removeDrive(drive);
    expect((await node.get(segment)).equals(bytes)).toBe(true);
    node.io.pool.assertNoLeak();
  });

  test("a fragment of another segment at the right place is not served", async () => {
    const segment = await node.put(7, bytes);
    const other = await node.put(8, randomFillSync(new Uint8Array(700_000)));
    const mixed: Segment = {
      ...segment,
      places: segment.places.map((place, index) => (index === 1 ? (other.places[1] as typeof place) : place)),
    };
    expect((await node.get(mixed)).equals(bytes)).toBe(true);
    expect(node.damages.length).toBeGreaterThan(0);
  });

  test("the chunk table says whose bytes they are", async () => {
    const segment = await node.put(7, bytes);
    const [piece] = (await readSegmentTable(node.store, segment)).pieces;
    expect(piece?.chunks.map(({ rawBytes }) => rawBytes)).toEqual(segment.chunks.map(({ rawBytes }) => rawBytes));
    expect(decodeOrigin(piece?.origin as Uint8Array)).toEqual({ ino: 65_537, offsetBytes: 8192 });
    node.io.pool.assertNoLeak();
  });

  test("freed fragments are gone", async () => {
    const segment = await node.put(7, bytes);
    await node.store.freeAll(segment);
    await expect(node.get(segment)).rejects.toMatchObject({ code: "IO" });
  });
});

test.each([1, 2, 3, 5])("%i drives: stored and read back", async (count) => {
  node = await Node.start(count);
  const segment = await node.put(3, bytes);
  expect((await node.get(segment)).equals(bytes)).toBe(true);
});

describe("three nodes with two drives each", () => {
  const nodeOf = (drive: number): number => 1 + (drive % 3);
  const nodesOf = ({ places }: Segment): number[] => places.map(({ drive }) => nodeOf(drive)).toSorted((one, other) => one - other);

  beforeEach(async () => {
    node = await Node.start(6, nodeOf);
  });

  test("any node can be away, and nothing counts as a drive that failed", async () => {
    const failed: number[] = [];
    node.store.onDriveFailed = (drive) => failed.push(drive);
    const segment = await node.put(7, bytes);
    expect(nodesOf(segment)).toEqual([1, 1, 2, 2, 3, 3]);
    for (const number of [1, 2, 3]) {
      node.set(number, "away");
      expect((await node.get(segment)).equals(bytes)).toBe(true);
      node.set(number, "here");
    }
    for (const { reason } of node.damages) expect(reason.code).toBe("UNREACHABLE");
    expect(node.damages.length).toBeGreaterThan(0);
    expect(failed).toEqual([]);
    node.io.pool.assertNoLeak();
  });

  test("while a node is away, segments are written so that one more may go", async () => {
    node.set(2, "away");
    const segment = await node.put(7, bytes);
    expect(nodesOf(segment)).toEqual([1, 1, 3, 3]);
    node.set(1, "away");
    expect((await node.get(segment)).equals(bytes)).toBe(true);
  });

  test("a node that goes in the middle of a write costs that write, and the next one leaves it out", async () => {
    const failed: number[] = [];
    node.store.onDriveFailed = (drive) => failed.push(drive);
    for (const index of [1, 4]) (node.store.drive(index) as FarDrive).isLeaving = true;
    await expect(node.put(7, bytes)).rejects.toMatchObject({ code: "IO" });
    expect(nodesOf(await node.put(8, bytes))).toEqual([1, 1, 3, 3]);
    expect(failed).toEqual([]);
    expect(node.io.pool.statistics.takenCount).toBe(0);
  });

  test("fragments that lie on too few nodes are moved, and those of a node that is away stay", async () => {
    for (const number of [2, 3]) node.set(number, "away");
    const old = await node.put(7, bytes);
    expect(nodesOf(old)).toEqual([1, 1]);
    for (const number of [2, 3]) node.set(number, "here");
    const target = node.store.planner.target(old, 0) ?? expect.unreachable("two nodes are free");
    expect(nodeOf(target)).not.toBe(1);
    old.places[0] = (await node.store.repair(old, 0)) ?? expect.unreachable("a drive is free");
    expect(node.store.planner.target(old, 1)).toBe(old.places[1]?.drive);
    node.set(1, "away");
    expect((await node.get(old)).equals(bytes)).toBe(true);
  });
});

test("when a drive fails in the middle of a write, another one of its node takes its place", async () => {
  node = await Node.start(12, (drive) => 1 + (drive % 3));
  for (let id = 1; id < 30; id++) {
    const gone = id % 12;
    const drive = node.store.drive(gone) as FarDrive;
    drive.isLeaving = true;
    const { places } = await node.put(id, bytes);
    expect(places.map(({ drive: index }) => index % 3).toSorted((one, other) => one - other)).toEqual([0, 0, 1, 1, 2, 2]);
    drive.isLeaving = false;
    drive.presence = "here";
  }
});

describe("frozen nodes", () => {
  const soon = { timeout: 20_000, interval: 10 };
  const bytes = randomFillSync(Buffer.alloc(1_000_000));

  test("do not hold up reads, and are not reported as damage", async () => {
    const six = await Node.start(6, (drive) => drive);
    const segment = await six.put(1, bytes);
    const thaw = six.freeze(...segment.places.slice(0, 2).map(({ drive }) => drive));
    expect((await six.get(segment)).equals(bytes)).toBe(true);
    // Only the first read of each drive was sent there: its header, and its blocks.
    expect(six.io.pool.statistics.takenCount).toBeLessThanOrEqual(4);
    thaw();
    await vi.waitFor(() => six.io.pool.assertNoLeak(), soon);
    expect(six.damages).toEqual([]);
  });

  test("get no new segments until they are fast again, and nothing stays of the first attempt", async () => {
    const six = await Node.start(6, (drive) => drive);
    const thaw = six.freeze(2);
    await expect(six.put(1, bytes, true)).rejects.toThrow(/^AGAIN/);
    expect(six.io.pool.statistics.takenCount, "the frozen drive still has its bytes").toBe(1);
    expect(await six.put(2, bytes, true)).toMatchObject({ k: 3, m: 2 });
    thaw();
    await vi.waitFor(() => {
      six.store.probeSlow();
      expect(six.store.layout).toEqual({ k: 4, m: 2 });
    }, soon);
    expect(six.store.driveIndexes.map((index) => (six.store.drive(index) as FarDrive).storedCount)).toEqual([1, 1, 0, 1, 1, 1]);
    six.io.pool.assertNoLeak();
  });

  test("are not avoided when the others cannot store the data as safely", async () => {
    const { store } = await Node.start(6, (drive) => drive);
    expect([0, 1, 2].map((drive) => store.trySetSlow([drive]))).toEqual([true, true, false]);
    expect(store.layout).toEqual({ k: 2, m: 2 });
  });

  test("many rebuilds at once do not use up the pool", async () => {
    const six = await Node.start(6, (drive) => drive);
    const segment = await six.put(1, bytes);
    six.store.removeDrive(segment.places[0]?.drive ?? -1);
    await Promise.all(Array.from({ length: 300 }, async () => (await six.store.read(segment, 0, 200_000)).release()));
    expect(six.damages).toHaveLength(300);
  });
});

test("a segment in the layout of all drives uses slow ones where its safety needs them", async () => {
  const { store } = await Node.start(9, (drive) => drive % 3);
  expect(store.trySetSlow([2, 5, 8])).toBe(true);
  const { layout, fullLayout } = store.planner;
  expect([layout, fullLayout]).toEqual([
    { k: 2, m: 2 },
    { k: 4, m: 2 },
  ]);
  expect(store.planner.choose({ k: 4, m: 2 }, 1)?.filter((drive) => drive % 3 === 2)).toHaveLength(2);
});
