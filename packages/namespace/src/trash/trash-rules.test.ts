/** Which removed names the trash keeps, for how long, and who may have them back. */
import { draftName, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { Shell } from "../testing/shell.ts";
import { ada, bob, root } from "../testing/world.ts";
import { isEntryOf } from "./trash-records.ts";
import type { TrashChange, TrashEntry } from "./trash-records.ts";

class Bed extends Shell {
  trash(change: TrashChange): void {
    this.world.must({ type: "changeTrash", change });
  }

  keepBelow(number: number, ...roots: (readonly [InodeNumber, number])[]): void {
    this.trash({ kind: "settings", settings: { number, roots: roots.map(([top, keepMs]) => ({ root: top, path: "", keepMs })) } });
  }

  directory(parent: InodeNumber, name = "d"): InodeNumber {
    return this.make(name, "directory", 0o777, { parent });
  }

  /** Makes a file and removes it. */
  async entryIn(parent: InodeNumber, remover = this.caller): Promise<TrashEntry | null> {
    const ino = this.make("f", "file", 0o600, { parent });
    this.as(remover).unlink("f", parent);
    const { trash } = this.world.server;
    const id = (await trash.list(parent, null, 9)).find((one) => one.ino === ino);
    return id === undefined ? null : trash.entry(id);
  }
}

test("only root, the owner and the remover may have an entry", () => {
  expect([0, 1, 2, 3].filter((user) => isEntryOf((uid) => uid === user, { uid: 1, removerUid: 2 }))).toEqual([0, 1, 2]);
});

test("a remover whom the mount could not name is unknown, and not the owner of the directory", async () => {
  const bed = new Bed();
  bed.keepBelow(1, [rootInode, 5]);
  const parent = bed.directory(rootInode);
  bed.set(parent, { uid: ada.uid });
  expect(await bed.entryIn(parent, bob)).toMatchObject({ removerUid: bob.uid });
  expect(await bed.entryIn(parent, { uid: 0xffff_ffff, gid: 0, groups: null })).toMatchObject({ removerUid: 0xffff_ffff });
  expect(isEntryOf((uid) => uid !== 0, { uid: 0, removerUid: 0xffff_ffff })).toBe(false);
});

test("the nearest setting counts, also behind late ones and a restart, and a very deep file is kept", async () => {
  const bed = new Bed();
  const inner = bed.directory(rootInode);
  bed.keepBelow(2, [rootInode, 5], [inner, 7]);
  for (const number of [1, 2]) bed.keepBelow(number);
  bed.world.restart();
  let parent = bed.directory(bed.directory(inner));
  expect([await bed.entryIn(rootInode), await bed.entryIn(parent)]).toMatchObject([{ keepMs: 5 }, { keepMs: 7 }]);
  for (let level = 0; level < 64; level++) parent = bed.directory(parent);
  expect(await bed.entryIn(parent)).toMatchObject({ keepMs: 0 });
});

test("a user's draft directory takes no file of another user past the trash", async () => {
  const bed = new Bed();
  bed.keepBelow(1, [rootInode, 5]);
  const draft = bed.directory(rootInode, draftName("sync", "1"));
  bed.set(draft, { uid: ada.uid });
  const parent = bed.directory(draft);
  expect(await bed.as(ada).entryIn(parent)).toBeNull();
  for (const owner of [bob, root]) expect(await bed.as(owner).entryIn(parent, ada)).not.toBeNull();
});

test("a file stays until its last entry is purged, and a late step brings no entry back", async () => {
  const bed = new Bed();
  bed.keepBelow(1, [rootInode, 5]);
  const ino = bed.make("f", "file", 0o600);
  expect([bed.link(ino, "g"), bed.unlink("f"), bed.unlink("g"), bed.run({ type: "reap", ino })]).toEqual([0, 0, 0, 0]);
  const { server } = bed.world;
  const [newer = expect.unreachable(), older = expect.unreachable()] = await server.trash.list(rootInode, null, 9);
  expect([newer.name, await server.trash.list(rootInode, newer, 9), await server.trash.list(ino, null, 9)]).toEqual(["g", [older], []]);
  bed.trash({ kind: "purge", ids: [older, older] });
  bed.trash({ kind: "expire", ids: [older, newer], expiresMs: 9 });
  expect(await server.trash.listByExpiry(null, 9)).toEqual([{ id: newer, expiresMs: 9 }]);
  await bed.world.check();
  bed.trash({ kind: "purge", ids: [newer] });
  expect(server.inode(ino)).toBeNull();
});
