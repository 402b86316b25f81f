/**
 * Random trees with random changes on three shards: a restore and a clone give what the snapshot
 * has.
 */
/* oxlint-disable vitest/expect-expect -- what is expected stands in the function that the property calls */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { accessAclName, defaultAclName, inodeFlag } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { abortedAfter, ApplierBed, textsOf } from "./applier-bed.ts";
import type { Tree } from "./applier-bed.ts";
import { newDirectory, newFile, root, whileTimePasses } from "./fixture.ts";

const names = ["a", "b", "\xff\xfe", ".cfs-restore-1"] as Name[];
const kinds = "mkdir mkdir file file file node write write cut link link move move move remove chown xattr acl flags".split(" ");
const change = fc.record({
  kind: fc.constantFrom(...kinds),
  a: fc.noBias(fc.nat(999)),
  b: fc.noBias(fc.nat(999)),
  c: fc.noBias(fc.nat(999)),
});
const changes = fc.array(change, { minLength: 15, maxLength: 60, size: "max" });
const acl = Buffer.from(
  "02000000 01000600ffffffff 02000400e8030000 04000400ffffffff 10000400ffffffff 20000000ffffffff".replaceAll(" ", ""),
  "hex",
);
const runs = process.env["CFS_LONG"] === "1" ? { numRuns: 1_500 } : { numRuns: 60, seed: 1 };

interface Change {
  readonly kind: string;
  readonly a: number;
  readonly b: number;
  readonly c: number;
}

/** Everything below /in and /out, each with its place. */
async function entriesOf({ mounted }: ApplierBed) {
  const found = (await mounted.list(rootInode)).slice(2).map((entry) => ({ ...entry, parent: rootInode }));
  for (const { ino, kind } of found)
    if (kind === "directory") found.push(...(await mounted.list(ino)).slice(2).map((entry) => ({ ...entry, parent: ino })));
  return found;
}

async function apply(bed: ApplierBed, { kind, a, b, c }: Change): Promise<unknown> {
  const { vfs } = bed.mounted;
  const all = await entriesOf(bed);
  const pick = (some: typeof all, number: number) => some[number % some.length] ?? all[0] ?? expect.unreachable();
  const [one, name] = [pick(all, a), names[c % names.length] as Name];
  const ofKind = (wanted: string, number: number): InodeNumber =>
    pick(
      all.filter((entry) => entry.kind === wanted),
      number,
    ).ino;
  const [file, directory] = [ofKind("file", a), ofKind("directory", b)];
  const data = Buffer.alloc([3, 4096, 9000][a % 3] ?? 0, `${a} ${b} ${c}`);
  const special = { ...newFile, ...(a % 2 === 0 ? { kind: "symlink", target: Buffer.from("/out") } : { kind: "block", rdev: a }) } as const;
  const actions: Record<string, () => unknown> = {
    mkdir: () => bed.mounted.make(name, { ...newDirectory, mode: a % 2 === 0 ? 0o500 : 0o755 }, directory),
    file: async () => bed.write(await bed.mounted.make(name, newFile, directory), 0, data),
    node: () => bed.mounted.make(name, special, directory),
    write: () => bed.write(file, c % 5 === 0 ? 2 ** 40 : c, data),
    cut: () => bed.mounted.change(file, { sizeBytes: c * 10, mtime: { sec: 1, nsec: 0 } }),
    link: () => vfs.link(b % 4 === 0 ? one.ino : file, directory, name, root),
    move: () => one.parent === rootInode || vfs.rename(one.parent, one.name, directory, name, 0, root),
    remove: () => one.parent === rootInode || vfs[one.kind === "directory" ? "removeDirectory" : "unlink"](one.parent, one.name, root),
    chown: () => bed.mounted.change(one.ino, { uid: b, gid: c, ...(one.kind === "symlink" ? {} : { mode: (b * 37) % 0o10000 }) }),
    xattr: () => vfs.setXattr(one.ino, b % 2 === 0 ? "user.a" : "trusted.b", Buffer.from(`${c}`), 0, false, root),
    acl: () => vfs.setXattr(one.ino, b % 2 === 0 ? accessAclName : defaultAclName, acl, 0, false, root),
    flags: () => vfs.setFlags(one.ino, [0, inodeFlag.immutable, inodeFlag.appendOnly, inodeFlag.noDump][c % 4] ?? 0, root),
  };
  return actions[kind]?.();
}

async function applyAll(bed: ApplierBed, list: readonly Change[]): Promise<void> {
  for (const one of list) {
    await apply(bed, one).catch((reason: unknown) => {
      if (!(reason instanceof CfsError)) throw reason;
    });
  }
}

function inodesOf(tree: Tree): Set<InodeNumber> {
  return new Set([...tree.values()].map(({ attributes }) => attributes.ino));
}

async function stopsAndEnds(run: (signal: AbortSignal) => Promise<{ problems: unknown }>, stopAt: number): Promise<void> {
  const first = await run(abortedAfter(stopAt)).catch((reason: unknown) => (expect(reason).toEqual(new Error("stopped")), null));
  expect((first ?? (await run(abortedAfter(Infinity)))).problems).toEqual([]);
}

async function check(bed: ApplierBed, before: readonly Change[], after: readonly Change[], stopAt: number): Promise<void> {
  const top = await bed.directory("in");
  for (const path of ["in/a", "in/b", "out"]) await bed.directory(path);
  await applyAll(bed, before);
  const [cut, then] = [await bed.cut(), await bed.describe("in")];
  await stopsAndEnds((signal) => bed.clone(null, top, "live", { signal }), stopAt);
  expect(textsOf(await bed.describe("live"))).toEqual(textsOf(then));
  await applyAll(bed, after);
  const [present, outside] = [await bed.describe("in"), [await bed.describe("out"), await bed.describe("live")]];
  const undo = await bed.cut();
  await bed.remount();
  await stopsAndEnds((signal) => bed.restore(cut, top, { signal }), stopAt);
  await stopsAndEnds((signal) => bed.clone(cut, top, "copy", { signal }), stopAt);
  await bed.remount();
  const restored = await bed.describe("in");
  for (const tree of [restored, await bed.describe("copy")]) expect(textsOf(tree)).toEqual(textsOf(then));
  expect([await bed.describe("out"), await bed.describe("live")].map(textsOf)).toEqual(outside.map(textsOf));
  const [inside, shared] = [inodesOf(present), new Set(outside.flatMap((tree) => [...inodesOf(tree)]))];
  for (const [path, { attributes }] of then)
    if (inside.has(attributes.ino) && !shared.has(attributes.ino)) expect(restored.get(path)?.attributes.ino, path).toBe(attributes.ino);
  expect((await bed.restore(undo, top)).problems).toEqual([]);
  expect(textsOf(await bed.describe("in"))).toEqual(textsOf(present));
  expect(bed.mounted.server.divergences).toEqual([]);
}

test("a restore gives the snapshot, keeps inodes, changes nothing outside, and can be stopped and undone", async () => {
  const property = fc.asyncProperty(changes, changes, fc.noBias(fc.nat(60)), fc.boolean(), async (before, after, stopAt, isScattered) => {
    const bed = new ApplierBed({ placement: { shardCount: 3, isScattered }, pageEntriesMax: 2 });
    await whileTimePasses([bed.mounted], check(bed, before, after, stopAt));
  });
  await fc.assert(property, { ...runs, endOnFailure: true });
});
