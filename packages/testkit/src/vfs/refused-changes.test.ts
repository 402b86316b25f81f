/** What a new session saves of the changes that no server has applied. */
import { errnoByCode, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { areOfFileSystem, areOfUsers, saveRefused } from "@cfs/vfs";
import type { RefusedChange, Remote } from "@cfs/vfs";
import { expect, test } from "vitest";
import { ada, Mounted, newDirectory, newFile, root, turn, whileTimePasses } from "./fixture.ts";

const large = "L".repeat(9_000);
const named = (name: string): Name => name as Name;

async function put(mount: Mounted, name: string, text: string, parent = rootInode): Promise<InodeNumber> {
  const ino = await mount.make(name, newFile, parent, { ...ada, groups: null });
  await mount.write(await mount.open(ino, 2, ada), 0, text);
  return ino;
}

/** It has the files `old` and `other`. Its further changes go to the list, and nowhere else. */
async function silentMount(): Promise<{ mount: Mounted; old: InodeNumber; other: InodeNumber; changes: RefusedChange[] }> {
  const [mount, changes] = [new Mounted(), [] as RefusedChange[]];
  const [old, other] = [await put(mount, "old", large), await put(mount, "other", large)];
  await mount.make("directory", newDirectory);
  await mount.list();
  await mount.vfs.syncAll();
  (mount.remote as Remote).submit = (_seq, command, payload, _release, _crossing, _buffer, basis) =>
    void changes.push({ command, payload, basis: basis ?? null });
  return { mount, old, other, changes };
}

async function nextMount({ server, remote }: Mounted): Promise<Mounted> {
  server.sharing.drop(remote.clientId);
  return new Mounted({ server });
}

/** By path: mode, owner and text. The directory of a user is "uid-N". */
async function treeOf(mount: Mounted, ino = rootInode, above = ""): Promise<Record<string, string>> {
  const tree: Record<string, string> = {};
  for (const { name } of (await mount.list(ino)).filter((entry) => !entry.name.startsWith("."))) {
    const { attributes } = await mount.lookup(name, ino);
    const path = `${above}/${name.replace(/.*Z-uid/, "uid")}`;
    const text = attributes.kind === "file" ? String(await mount.read(await mount.open(attributes.ino), 0, 99_999)) : "";
    tree[path] = `${attributes.mode.toString(8)} ${attributes.uid} ${text.replace(large, "L").replaceAll(/\0+/g, "_")}`.trim();
    if (attributes.kind === "directory") Object.assign(tree, await treeOf(mount, attributes.ino, path));
  }
  return tree;
}

const before = { "/old": "644 1000 L", "/other": "644 1000 L", "/directory": "755 0" };

test("new trees and changed files arrive whole, privately, and under their last names", async () => {
  const { mount, old, other, changes } = await silentMount();
  const { vfs } = mount;
  const [job, user] = [await mount.make("job.tmp", newDirectory, rootInode, { ...ada, groups: null }), { ...ada, groups: null }];
  const result = await put(mount, "draft", large, job);
  await vfs.rename(job, named("draft"), job, named("result"), 0, user);
  await mount.change(result, { mode: 0o4750 }, user);
  await put(mount, "scratch", "deleted", job);
  await vfs.unlink(job, named("scratch"), user);
  await mount.make("link", { ...newFile, kind: "symlink", target: Buffer.from("result") }, job, user);
  const copy = await mount.make("copy", newFile, job, user);
  await vfs.copyRange(await mount.open(result), 0, await mount.open(copy), 0, large.length, user);
  await vfs.rename(rootInode, named("job.tmp"), rootInode, named("job"), 0, user);
  for (const ino of [old, other]) await mount.write(await mount.open(ino, 2, ada), large.length, "+late");
  await vfs.unlink(rootInode, named("other"), root);

  const next = await nextMount(mount);
  next.clock.advance(5_000);
  await next.write(await next.open(other), large.length, "theirs");
  await whileTimePasses([next], saveRefused(next.vfs, null, changes, "evicted"));
  const saved = "/lost+found/uid-1000";
  expect(await treeOf(next)).toEqual({
    ...before,
    "/other": "644 1000 Ltheirs",
    "/lost+found": "1777 0",
    [saved]: "700 1000",
    [`${saved}/job`]: "755 1000",
    [`${saved}/job/result`]: "750 1000 L",
    [`${saved}/job/copy`]: "644 1000 L",
    [`${saved}/job/link`]: "777 1000",
    [`${saved}/inode-${old}`]: "644 1000 L+late",
    [`${saved}/inode-${other}`]: "644 1000 _+late",
  });
  expect(next.vfs.conflicts.recent.map(({ reason, keptAt }) => [reason, keptAt === null])).toEqual(Array(3).fill(["evicted", false]));
});

test("an attempt that fails leaves no half copy", async () => {
  const { mount, changes } = await silentMount();
  await put(mount, "new", large, await mount.make("job", newDirectory));
  const next = await nextMount(mount);
  mount.server.refuse = ({ type }) => (type === "write" ? errnoByCode.NO_SPACE : 0);
  const fails = async (): Promise<void> => await expect(saveRefused(next.vfs, null, changes, "evicted")).rejects.toThrow("NO_SPACE");
  await whileTimePasses([next], fails());
  expect(await treeOf(next)).toEqual({ ...before, "/lost+found": "1777 0" });
});

test("changes without an owner tell their users and their file system", async () => {
  const { mount, changes } = await silentMount();
  await put(mount, "new", "text");
  expect([1000, 1001].map((first) => areOfUsers({ first, last: 2000 }, changes))).toEqual([true, false]);
  const [own, foreign] = [await nextMount(mount), new Mounted()];
  expect([await areOfFileSystem(own.vfs, changes), await areOfFileSystem(foreign.vfs, changes)]).toEqual([true, false]);
});

test.each(["copy", "link", "write"])("the close after a %s waits only if the mount lacks the bytes", async (kind) => {
  const mount = new Mounted();
  const { vfs, remote } = mount;
  const source = await mount.open(await put(mount, "source", large));
  const { entry, file } = await vfs.createUnnamed(rootInode, newFile, 2, root);
  await vfs.syncAll();
  remote.pause();
  if (kind === "copy") await vfs.copyRange(source, 0, file.handle, 0, large.length, root);
  else if (kind === "link") await vfs.link(entry.attributes.ino, rootInode, named("linked"), root);
  else await mount.write(file.handle, 0, large);
  const closed = Promise.resolve(vfs.flush(file.handle, "0")).then(() => "closed");
  expect(await Promise.race([closed, turn().then(() => "waits")])).toBe(kind === "write" ? "closed" : "waits");
  remote.resume();
  await closed;
});
