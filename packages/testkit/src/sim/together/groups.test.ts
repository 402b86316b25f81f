/** Small files that share a segment from the start, and what happens when their group fails. */
import { randomBytes } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Command } from "@cfs/namespace";
import { Shard } from "@cfs/replication";
import { afterEach, expect, test, vi } from "vitest";
import { PathShell } from "../mount/path-shell.ts";
import { WaitBed } from "./wait-bed.ts";
import type { WaitBedOptions } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });
afterEach(() => void vi.restoreAllMocks());

const textOf = (lengthBytes: number): string => randomBytes(lengthBytes / 2).toString("hex");

async function open(bug: WaitBedOptions["bug"] = {}) {
  const bed = await WaitBed.open({ mountCount: 2, serverCount: 6, shardCount: 6, hasSendWindow: true, bug });
  const [shell, reader] = [new PathShell(bed.kernel(0).mounted.vfs), new PathShell(bed.kernel(1).mounted.vfs)];
  await bed.run(async () => {
    for (const path of ["a", "a/b", "a/b/c"]) await shell.mkdir(path);
    await shell.write("a/b/first", textOf(100_000));
    await bed.kernel(0).syncAll();
  });
  const propose = vi.spyOn(Shard.prototype, "propose");
  const written = new Map<string, string>();
  return {
    bed,
    shell,
    propose,
    /** As rsync does it. */
    store: async (sizes: readonly number[]): Promise<void> => {
      for (const sizeBytes of sizes) {
        const [path, text] = [`a/b/c/${written.size}`, textOf(sizeBytes)];
        await shell.write(`${path}.tmp`, text);
        await shell.change(`${path}.tmp`, { mode: 0o640 });
        await shell.tag(`${path}.tmp`, path);
        await shell.rename(`${path}.tmp`, path);
        written.set(path, text);
      }
    },
    sync: () => bed.run(() => bed.kernel(0).syncAll()),
    loggedBytes: (): number => propose.mock.calls.reduce((sum, [{ payload }]) => sum + (payload?.length ?? 0), 0),
    groups: () => propose.mock.calls.flatMap(([{ command }]) => (command.type === "group" ? [command] : [])),
    /** Another mount finds each file as the writer has it. */
    check: async (): Promise<void> => {
      for (const [path, text] of written) expect((await bed.run(() => bed.kernel(1).readFile(path))).toString() === text, path).toBe(true);
      expect(await bed.run(() => reader.tree())).toEqual(await bed.run(() => shell.tree()));
    },
  };
}

const times = (count: number, ...sizes: number[]): number[] => Array.from({ length: count }, () => sizes).flat();

test.each([
  { what: "100 KB", sizes: times(100, 100_000), groupsMax: 7 },
  { what: "10 KB", sizes: times(384, 10_000), groupsMax: 5 },
  { what: "mixed sizes", sizes: times(20, 1_000, 300_000, 20, 30_000, 4_000), groupsMax: 6 },
])("files of $what pass the journal", async ({ sizes, groupsMax }) => {
  const { bed, store, sync, loggedBytes, groups, check } = await open();
  await bed.run(() => store(sizes));
  await sync();
  expect(groups().length).toBeLessThanOrEqual(groupsMax);
  // Only the last group can be too small.
  expect(loggedBytes()).toBeLessThan(512 << 10);
  await check();
});

test("a small write keeps its bytes although the caller uses its buffer again", async () => {
  const { bed, shell, store, sync, groups } = await open();
  const buffer = Buffer.from("first");
  await bed.run(async () => {
    await store([400_000]);
    const handle = await shell.open("a/b/c/small");
    await shell.vfs.write(handle, 0, buffer, { killSetId: false, fromPageCache: false, appends: false });
    buffer.write("other");
    await shell.vfs.release(handle);
    await store([400_000]);
  });
  await sync();
  expect([groups().length, (await bed.run(() => bed.kernel(1).readFile("a/b/c/small"))).toString()]).toEqual([1, "first"]);
});

test("the allotment of new files names the directory that decides their code", async () => {
  const named: unknown[] = [];
  const { bed, shell, sync } = await open({
    engine: (_engine, { pushed }) => {
      const allot = pushed.allot.bind(pushed);
      pushed.allot = (...what) => (named.push(what[2]), allot(...what));
    },
  });
  const [old, folder] = await bed.run(async () => {
    await shell.append("a/b/first", textOf(100_000));
    for (const path of ["a/b/c/new", "a/b/c/new/deep"]) await shell.mkdir(path);
    for (let at = 0; at < 50; at++) await shell.write(`a/b/c/new/deep/${at}`, textOf(100_000));
    return [(await shell.stat("a/b/first")).ino, (await shell.stat("a/b/c")).ino];
  });
  await sync();
  expect(named[0]).toEqual([old, folder]);
});

test("a trickle goes to the journal within 100 ms, although nobody waits", async () => {
  const { bed, store, loggedBytes, groups } = await open();
  const { sim } = bed.cluster;
  await bed.run(() => store([100_000, 100_000]));
  await sim.run(sim.nowUs + 105_000);
  expect([groups().length, loggedBytes()]).toEqual([0, 200_000]);
});

test("a recall sends a group that is large enough to the drives", async () => {
  const { bed, store, loggedBytes, groups, check } = await open();
  await bed.run(() => store(times(8, 100_000)));
  await check();
  expect([groups().length, loggedBytes()]).toEqual([1, 0]);
});

type Spoil = (group: Extract<Command, { type: "group" }>) => Command;

const inOtherShard: Spoil = (group) => ({
  ...group,
  members: group.members.map(({ seq, command }, at) => ({
    seq,
    command: command.type === "makeNode" && at > 40 ? { ...command, parent: (command.parent + 1) as InodeNumber } : command,
  })),
});

test.each<[string, Spoil]>([
  ["breaks off in its middle", inOtherShard],
  ["has a wrong segment", (group) => ({ ...group, segment: { ...group.segment, k: 0 } })],
  [
    "is not taken",
    () => {
      throw new CfsError("AGAIN", "the log does not take it");
    },
  ],
])("no file is lost if a group %s, with others behind it", async (_how, spoil) => {
  const { bed, store, sync, propose, loggedBytes, check } = await open();
  let groupCount = 0;
  propose.mockImplementation(async function (this: Shard, proposal) {
    const { command } = proposal;
    return this.proposeAhead(command.type === "group" && ++groupCount === 2 ? { ...proposal, command: spoil(command) } : proposal);
  });
  await bed.run(() => store(times(80, 100_000)));
  await sync();
  expect([groupCount > 1, loggedBytes() > 0]).toEqual([true, true]);
  await check();
});

test("a write that still grows does not pass the one before it, when that one starts a store", async () => {
  const bed = await WaitBed.open({ mountCount: 2, serverCount: 6, shardCount: 6 });
  const shell = new PathShell(bed.kernel(0).mounted.vfs);
  const [plain, bytes] = [{ killSetId: false, fromPageCache: false, appends: false }, randomBytes(1 << 20)];
  await bed.run(async () => {
    for (const path of ["a", "a/0", "a/1", "a/2", "a/3"]) await shell.mkdir(path);
    for (const path of ["a/0/moved", "a/2/large", "a/2/log"]) await shell.write(path, "");
    const [large, log] = [await shell.open("a/2/large"), await shell.open("a/2/log")];
    await bed.kernel(0).syncAll();
    // The writes wait in the mount until this is durable, and then leave in one go.
    await shell.rename("a/0/moved", "a/1/moved");
    await shell.vfs.write(large, 2 * bytes.length, bytes, plain);
    await shell.vfs.write(large, 0, bytes.subarray(1_000), plain);
    for (const at of [0, 5_000]) await shell.vfs.write(log, at, bytes.subarray(at, at + 5_000), plain);
  });
  await bed.cluster.sim.run(bed.cluster.sim.nowUs + 500_000);
  expect((await bed.run(() => bed.kernel(1).readFile("a/2/log"))).equals(bytes.subarray(0, 10_000))).toBe(true);
});
