/** Which names the kernel may cache, how they expire, and who waits meanwhile. */
import { setImmediate } from "node:timers/promises";
import { inodeNumber, type InodeNumber, type Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Attributes, Entry } from "@cfs/vfs";
import { expect, test } from "vitest";
import { Invalidator } from "./invalidate.ts";
import { KernelNames, type KernelNamesOptions } from "./kernel-names.ts";
import { repeatMs, settleMs, stallMs } from "./name-expiry.ts";
import { expireOnly, notifyCode } from "./protocol.ts";
import { blindMsMax, checkMs, stallChecks } from "./walk-gate.ts";

const [directory, other, file] = [inodeNumber(1, 1), inodeNumber(1, 2), inodeNumber(2, 1)];
const [walker, lockHolder, unknown] = [1, 2, 3];
const validMs = 50_000;
const entryOf = (ino: InodeNumber): Entry => ({ attributes: { ino } as Attributes, validity: { attributesMs: 9, entryMs: validMs } });

/** A kernel in which the lock of `directory` can be taken. */
class Bench {
  readonly clock = new ManualClock();
  readonly expired: string[] = [];
  readonly names: KernelNames;
  lock: PromiseWithResolvers<void> | null = null;
  lookupCount = 1;
  hasRequest = false;

  constructor(options: Partial<KernelNamesOptions> = {}) {
    const invalidator = new Invalidator({ notify: (messages) => this.#notify(Buffer.from(messages)) });
    invalidator.canExpireNames = true;
    const parts = {
      invalidator,
      clock: this.clock,
      vfs: { lookupCount: () => this.lookupCount },
      sizes: { told: () => undefined },
      isWalkingPath: (threadId: number) => (threadId < unknown ? threadId === walker : null),
      hasRequestIn: () => this.hasRequest,
    };
    this.names = new KernelNames(parts, { canExpire: true, isAlone: false, kernelRelease: "6.12.0", seesThreads: true, ...options });
  }

  async #notify(messages: Buffer): Promise<readonly number[]> {
    for (let rest = messages; rest.length > 0; rest = rest.subarray(rest.readUInt32LE(0))) {
      if (rest.readUInt32LE(4) !== notifyCode.invalidateEntry) continue;
      if (Number(rest.readBigUInt64LE(16)) === directory) await this.lock?.promise;
      if (rest.readUInt32LE(28) === expireOnly) this.expired.push(rest.toString("latin1", 32, 32 + rest.readUInt32LE(24)));
    }
    return [];
  }

  /** Returns the time that the kernel gets. */
  find(name: string, ino: InodeNumber = file, parent: InodeNumber = directory): number {
    return this.names.found(parent, name as Name, entryOf(ino), walker).validity.entryMs;
  }

  async wait(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs <= ms; passedMs++) await setImmediate(this.clock.advance(1));
  }

  /** The name "old" cannot expire, and its lease is gone all the same. */
  async closeGate(): Promise<void> {
    this.find("old");
    this.lock = Promise.withResolvers();
    await Promise.all([this.names.expire(file), this.wait(3 * stallMs)]);
  }

  /** Each thread asks for the attributes. The result fills with those that pass. */
  ask(...threads: readonly number[]): number[] {
    const passed: number[] = [];
    for (const thread of threads)
      Promise.resolve(this.names.gated(directory, thread, entryOf(directory))).then(() => passed.push(thread), expect.unreachable);
    return passed;
  }
}

test("the folder of snapshots expires with its directory, where a real one may take its name", async () => {
  const bench = new Bench();
  expect(bench.find(".snapshots", -1 as InodeNumber)).toBe(validMs);
  await Promise.all([bench.names.expire(directory), bench.wait(2 * settleMs)]);
  expect(bench.expired).toEqual([".snapshots"]);
});

test("a name expires with the inode that it leads to, and a missing name with its directory", async () => {
  const bench = new Bench();
  for (const [name, parent] of [["one", directory] as const, ["two", other] as const]) bench.find(name, file, parent);
  bench.find("neighbour", other);
  bench.names.missing(directory, "missing" as Name, 9);
  await bench.names.expire(directory);
  expect(bench.expired.splice(0)).toEqual(["missing"]);
  await bench.names.expire(file);
  expect(bench.expired.splice(0).sort()).toEqual(["one", "two"]);
  await bench.names.expire("all");
  expect(bench.expired).toEqual(["neighbour"]);
});

test.each([
  [{ canExpire: false }, 0, 0],
  [{ canExpire: false, isAlone: true }, validMs, 9],
  [{ kernelRelease: "7.0.0-14-generic" }, validMs, 0],
  [{ kernelRelease: "7.2.1" }, validMs, 9],
  [{ seesThreads: false }, blindMsMax, 9],
  [{ tableBytes: 16 }, 0, 0],
])("with %o a name is cached for %i ms, and a missing one for %i ms", (options, presentMs, missingMs) => {
  const bench = new Bench(options);
  expect([bench.find("name"), bench.names.missing(directory, "missing" as Name, 9)]).toEqual([presentMs, missingMs]);
});

test("names leave the table with the last lookup of their inode", async () => {
  const bench = new Bench();
  for (const lookupsLeft of [1, 0]) {
    bench.find(`with ${lookupsLeft}`);
    bench.lookupCount = lookupsLeft;
    bench.names.forgotten(file);
    await bench.names.expire(file);
  }
  expect(bench.expired).toEqual(["with 1"]);
});

test("a locked directory keeps path walks out until its names have expired", async () => {
  const bench = new Bench();
  await bench.closeGate();
  const passed = bench.ask(walker, lockHolder);
  await bench.wait(2 * stallChecks * checkMs);
  expect(passed).toEqual([lockHolder]);
  expect([bench.find("new"), bench.names.attributes(entryOf(directory)).validity.attributesMs]).toEqual([0, 0]);
  bench.find("elsewhere", other, other);
  await bench.names.expire(other);
  bench.lock?.resolve();
  await bench.wait(0);
  expect([passed, bench.expired]).toEqual([
    [lockHolder, walker],
    ["elsewhere", "old"],
  ]);
});

test("behind a request in the directory, the gate closes without a timer", async () => {
  const bench = new Bench();
  bench.find("old");
  [bench.lock, bench.hasRequest] = [Promise.withResolvers(), true];
  let isSafe = false;
  bench.names.expire(file).then(() => (isSafe = true), expect.unreachable);
  for (let turn = 0; turn < 3; turn++) await setImmediate();
  const passed = bench.ask(walker, lockHolder);
  await setImmediate();
  expect([isSafe, passed]).toEqual([true, [lockHolder]]);
  bench.lock.resolve();
  await setImmediate();
  expect([passed.at(-1), bench.expired]).toEqual([walker, ["old"]]);
});

test("threads that /proc does not show pass one by one, if no other request can hold the lock", async () => {
  const bench = new Bench();
  await bench.closeGate();
  bench.hasRequest = true;
  const passed = bench.ask(unknown, unknown + 1);
  await bench.wait(2 * stallChecks * checkMs);
  expect(passed).toEqual([]);
  bench.hasRequest = false;
  await bench.wait((stallChecks + 1) * checkMs);
  expect(passed).toEqual([unknown]);
});

test("in a mount that sees no threads, several of them wait until the names are too old", async () => {
  const bench = new Bench({ seesThreads: false });
  await bench.closeGate();
  const passed = bench.ask(unknown, unknown + 1);
  await bench.wait(blindMsMax - 100);
  expect(passed).toEqual([]);
  await bench.wait(200);
  expect(passed).toEqual([unknown, unknown + 1]);
});

test("a name that is renamed while it expires does so in its new place", async () => {
  const bench = new Bench();
  await bench.closeGate();
  bench.names.renamed(directory, "old" as Name, other, "new" as Name, false);
  await bench.wait(0);
  expect(bench.expired).toEqual(["new"]);
});

test("a name that the kernel has just checked expires later, and once more", async () => {
  const bench = new Bench();
  bench.lookupCount = 2;
  bench.find("name");
  await Promise.all([bench.names.expire(file), bench.wait(settleMs / 2)]);
  expect(bench.expired).toEqual([]);
  await bench.wait(settleMs);
  expect(bench.expired).toEqual(["name"]);
  await bench.wait(repeatMs);
  expect(bench.expired).toEqual(["name", "name"]);
});
