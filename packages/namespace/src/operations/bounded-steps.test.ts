/**
 * Large truncates, punches and preallocations in steps, on a real state: the same end as at once,
 * and no step that a program could not have made.
 */
import { assert, inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { ClientCommand, Command } from "../commands.ts";
import { lastRegions } from "../content/file-ranges.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesVersionMax } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { locate } from "../state/queries.ts";
import { regionBytes } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import { regionsPerStep, stepsOf } from "./bounded-steps.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const ino = inodeNumber(1000, 0);
const size = 3_000 * regionBytes;

class Bed {
  readonly state = new KvState(new MemoryKv());

  constructor() {
    this.run({ type: "format", clusterId: "c", shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: change.time });
    this.run({ type: "raiseRules", version: rulesVersionMax });
    const name = "f" as Name;
    this.run({ type: "makeNode", parent: rootInode, name, ino, kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null, ...change });
  }

  run(command: Command): void {
    const { errno } = applyCommand(this.state, command, { clientId: null, payloadIndex: 0 });
    assert(errno === 0, `${command.type} succeeds`);
  }

  get inode(): Inode {
    return this.state.inode(ino) ?? expect.unreachable("the file is there");
  }

  regions(): number {
    return lastRegions(this.state, ino, Infinity).length;
  }

  /** 3,000 regions of data, one byte each, at the end of a hole when `base` is not 0. */
  fill(base = 0, stride = 1): void {
    for (let index = 0; index < 3_000; index++) {
      const source = { kind: "payload" } as const;
      const offsetBytes = base + (index * stride + 1) * regionBytes - 1;
      this.run({ type: "write", ino, offsetBytes, lengthBytes: 1, source, setTimes: true, killSetId: false, spill: false, ...change });
    }
  }

  /** Runs all steps; the sizes after each, and how many regions each one changed at most. */
  play(command: ClientCommand): { sizes: number[]; changed: number[] } {
    const sizes: number[] = [];
    const changed: number[] = [];
    const apply = (step: Command): void => {
      const before = this.regions();
      this.run(step);
      sizes.push(this.inode.sizeBytes);
      changed.push(Math.abs(before - this.regions()));
    };
    const steps = stepsOf(this.state, command);
    for (let step = steps.next(); ; step = steps.next()) {
      apply(step.value);
      if (step.done) return { sizes, changed };
    }
  }
}

function truncateTo(sizeBytes: number, of: InodeNumber = ino): ClientCommand {
  const none = { uid: null, gid: null, atime: null, mtime: null, ctime: null } as const;
  return { type: "setAttributes", ino: of, sizeBytes, mode: 0o600, ...none, isTouch: false, killSetId: false, ...change };
}

test.each([
  [0, 1],
  [2 ** 50, 1],
  [0, 3_000],
])("a file is cut from its end, never below what was asked for (data from %i on, every %i MiB)", (base, stride) => {
  const bed = new Bed();
  bed.fill(base, stride);
  const { sizes, changed } = bed.play(truncateTo(base + 700));
  expect(sizes).toEqual([...sizes].toSorted((a, b) => b - a));
  // The intention comes first.
  expect(sizes.length).toBe(4);
  expect(bed.state.content.truncation(ino)).toBeNull();
  expect(Math.max(...changed)).toBeLessThanOrEqual(regionsPerStep);
  expect(bed.inode).toMatchObject({ sizeBytes: base + 700, allocatedBytes: 0, mode: 0o600 });
});

test("a small cut, a growth and a file that is gone are one command", () => {
  const bed = new Bed();
  bed.fill();
  expect(bed.play(truncateTo(size - 5)).sizes).toEqual([size - 5]);
  expect(bed.play(truncateTo(size * 2)).sizes).toEqual([size * 2]);
  const gone = truncateTo(0, inodeNumber(2000, 0));
  expect(stepsOf(bed.state, gone).next()).toEqual({ done: true, value: gone });
});

test("a punch goes from the end to the beginning and keeps what is around it", () => {
  const bed = new Bed();
  bed.fill();
  const punch = { type: "allocate", ino, action: "punch", keepSize: true, offsetBytes: 10, lengthBytes: size - 20, ...change } as const;
  const { sizes, changed } = bed.play(punch);
  expect(new Set(sizes)).toEqual(new Set([size]));
  expect(changed.length).toBe(3);
  expect(Math.max(...changed)).toBeLessThanOrEqual(regionsPerStep);
  expect(locate(bed.state.content, bed.inode, 0, size).filter(({ source }) => source.kind !== "hole")).toHaveLength(1);
});

test("a preallocation goes forward, and grows the file with its last step only", () => {
  const bed = new Bed();
  const reserve = { type: "allocate", ino, action: "reserve", keepSize: false, offsetBytes: 5_000, lengthBytes: size, ...change } as const;
  const { sizes, changed } = bed.play(reserve);
  expect(sizes).toEqual([0, 0, size + 5_000]);
  expect(Math.max(...changed)).toBeLessThanOrEqual(regionsPerStep);
  // Whole blocks, of which 5,000 is in the middle of one.
  expect(bed.inode.allocatedBytes).toBe(size + 4096);
});
