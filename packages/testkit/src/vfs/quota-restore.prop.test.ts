/** A restore in place gives what the snapshot has, wherever the borders of quotas lie. */
import { setImmediate } from "node:timers/promises";
import { CfsError, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { CachedVfs, inodeIn, restore, viewSource } from "@cfs/vfs";
import fc from "fast-check";
import { expect, test } from "vitest";
import { PathShell } from "../sim/mount/path-shell.ts";
import { root } from "./fixture.ts";

const kinds = ["mkdir", "mkdir", "write", "write", "write", "link", "link", "rename", "rename", "rename", "remove", "quota"] as const;
const number = fc.noBias(fc.nat(999));
const changes = fc.array(fc.tuple(fc.constantFrom(...kinds), number, number), { minLength: 30, maxLength: 30 });
const runs = process.env["CFS_LONG"] === "1" ? { numRuns: 200 } : { numRuns: 5, seed: 1 };
const none = { hard: 0, soft: 0, overSinceSec: 0 };

type Change = readonly [kind: (typeof kinds)[number], a: number, b: number];

async function apply({ engine }: EngineBed, shell: PathShell, [kind, a, b]: Change): Promise<void> {
  const leaves = Object.keys(await shell.tree());
  const pathsTo = (leaf: string): string[] => [...leaf.matchAll(/\//g)].map(({ index }) => leaf.slice(0, index));
  const directories = [...new Set(["", ...leaves.flatMap(pathsTo)])];
  const all = [...directories, ...leaves.filter((leaf) => !leaf.endsWith("/"))];
  const [one = "", directory = ""] = [all.at(-1 - (a % all.length)), directories[b % directories.length]];
  const name = `${directory}/n${a % 3}`.replace(/^\//, "");
  if (kind === "mkdir") return shell.mkdir(name);
  if (kind === "write") return shell.write(name, `${a} ${b}`);
  if (kind !== "quota") return one === "" ? undefined : shell[kind](one, name);
  const { ino } = await shell.stat(directory);
  const account = { kind: "directory", id: ino } as const;
  await engine.snapshots.flushMounts();
  await engine.quotas.set(account, directory, () => ({ ...account, bytes: { ...none, hard: 2 ** 30 }, inodes: none, graceSec: 0 }));
  await engine.trees.whenCounted(ino);
  await engine.snapshots.flushMounts();
}

async function applyAll(bed: EngineBed, shell: PathShell, list: readonly Change[]): Promise<void> {
  for (const one of list) {
    await apply(bed, shell, one).catch((reason: unknown) => {
      if (!(reason instanceof CfsError)) throw reason;
    });
  }
}

test("a restore brings back what was moved or linked inside and across the borders of quotas", { timeout: 600_000 }, async () => {
  const property = fc.asyncProperty(changes, changes, async (before, after) => {
    await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
    const remote = await bed.connect();
    await using stack = new AsyncDisposableStack();
    const vfs = stack.adopt(new CachedVfs({ remote, clock: systemClock(), logger: silentLogger }), (one) => one.close());
    const shell = new PathShell(vfs);
    await applyAll(bed, shell, before);
    const then = await shell.tree();
    const name = "then" as Name;
    await bed.engine.snapshots.create({ name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
    await applyAll(bed, shell, after);
    const source = viewSource(vfs.liveTree, remote, (await bed.engine.snapshots.named(name)).cut);
    const options = { tree: vfs.liveTree, source, caller: root, signal: new AbortController().signal, turn: () => setImmediate() };
    const { problems } = await restore(
      { ...options, onProgress: () => undefined },
      await inodeIn(source, rootInode),
      async () => undefined,
    );
    expect(problems).toEqual([]);
    expect(await shell.tree()).toEqual(then);
    expect(await bed.check()).toEqual([]);
  });
  await fc.assert(property, { ...runs, endOnFailure: true });
});
