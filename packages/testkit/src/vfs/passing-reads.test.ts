/** A read waits only for the earlier commands of its session that can change its bytes. */
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import type { ClientCommand } from "@cfs/namespace";
import { CachedVfs } from "@cfs/vfs";
import { expect, test, vi } from "vitest";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const plain = { source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, ...change } as const;

function write(ino: InodeNumber, offsetBytes: number, lengthBytes: number): ClientCommand {
  return { type: "write", ino, offsetBytes, lengthBytes, ...plain };
}

test("a read passes writes of other bytes while the log stands still", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const [ino, client] = [await bed.create(), await bed.connect()];
  const read = async (offsetBytes: number, lengthBytes: number): Promise<string> => {
    const result = await client.read(ino, offsetBytes, lengthBytes);
    const text = Buffer.concat(result.parts).toString();
    result.release();
    return text;
  };
  client.submit(1, write(ino, 0, 8), [Buffer.from("abcdefgh")], null);
  expect(await read(0, 8)).toBe("abcdefgh");
  const room = Promise.withResolvers<void>();
  using _release = { [Symbol.dispose]: room.resolve };
  vi.spyOn(bed.tenure(0).shard, "whenRoom").mockReturnValue(room.promise);

  client.submit(2, write(ino, 2, 2), [Buffer.from("CD")], null);
  client.submit(3, write(ino, 10, 1), [Buffer.from("K")], null);
  const waiting = [read(1, 2), read(3, 2), read(7, 2)];
  const passing = [read(0, 2), read(4, 4)];
  client.submit(
    4,
    {
      type: "copyRange",
      source: ino,
      sourceOffsetBytes: 0,
      target: ino,
      targetOffsetBytes: 5,
      lengthBytes: 1,
      ...change,
    },
    [],
    null,
  );
  waiting.push(read(5, 1));
  // The answer to this request shows that the server has all reads.
  await client.takeGrant(0);
  expect(await Promise.all(passing)).toEqual(["ab", "efgh"]);
  room.resolve();
  expect(await Promise.all(waiting)).toEqual(["bC", "De", "h\0", "a"]);
});

test("a mount reads and lists what it has not changed, and its last write, while the log stands still", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const root = { uid: 0, gid: 0, pid: 0, groups: null };
  const [file, options] = [
    { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const,
    { killSetId: false, fromPageCache: false },
  ];
  const mount = async (): Promise<CachedVfs> => new CachedVfs({ remote: await bed.connect(), clock: systemClock(), logger: silentLogger });
  const make = async (vfs: CachedVfs, parent: InodeNumber, name: string, lengthBytes: number): Promise<number> => {
    const { handle } = (await vfs.create(parent, name as Name, file, 2, root)).file;
    await vfs.write(handle, 0, Buffer.alloc(lengthBytes, name), options);
    return handle;
  };
  const earlier = await mount();
  const source = (await earlier.makeNode(rootInode, "source" as Name, { ...file, kind: "directory" }, root)).attributes.ino;
  await Promise.all([make(earlier, source, "large", 10_000), make(earlier, source, "small", 100)]);
  await earlier.close();

  const vfs = await mount();
  const read = async (handle: number): Promise<string> => Buffer.concat((await vfs.read(handle, 0, 5)).parts).toString();
  await vfs.sync(await make(vfs, rootInode, "first", 0), false);
  const listing = await vfs.openDirectory(source, 0, root);
  await vfs.setAttributes(source, { mode: 0o755 }, root);
  await vfs.syncAll();
  const room = Promise.withResolvers<void>();
  using _release = { [Symbol.dispose]: room.resolve };
  const whenRoom = vi.spyOn(bed.tenure(0).shard, "whenRoom").mockReturnValue(room.promise);

  const copy = await make(vfs, rootInode, "copy", 10_000);
  await expect.poll(() => whenRoom.mock.calls.length).toBeGreaterThan(0);
  const inodes = new Map<string, InodeNumber>();
  await vfs.readDirectory(listing.handle, 0, false, ({ name, ino }) => inodes.set(name, ino).size > 0);
  for (const name of ["large", "small"]) expect(await read((await vfs.open(inodes.get(name) as InodeNumber, 0, root)).handle)).toBe(name);
  expect(await vfs.seek((await vfs.open(inodes.get("large") as InodeNumber, 0, root)).handle, 0, 4)).toBe(10_000);
  expect(await read(copy)).toBe("copyc");
  await vfs.setAttributes((await vfs.lookup(rootInode, "copy" as Name, root)).attributes.ino, { sizeBytes: 2 }, root);
  await vfs.setAttributes((await vfs.lookup(rootInode, "copy" as Name, root)).attributes.ino, { sizeBytes: 9_000 }, root);
  const truncated = read(copy);
  room.resolve();
  expect(await truncated).toBe("co\0\0\0");
});

test("a listing that passes the release of a slot keeps no inode of that slot", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const root = { uid: 0, gid: 0, pid: 0, groups: null };
  const directory = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
  const remote = await bed.connect();
  const mount = (client: typeof remote): CachedVfs => new CachedVfs({ remote: client, clock: systemClock(), logger: silentLogger });
  const [vfs, other] = [mount(remote), mount(await bed.connect())];
  const parent = (await other.makeNode(rootInode, "parent" as Name, directory, root)).attributes.ino;
  const child = (await other.makeNode(parent, "child" as Name, directory, root)).attributes.ino;
  const inside = (await other.makeNode(child, "inside" as Name, { ...directory, kind: "file" }, root)).attributes.ino;
  const listing = await vfs.openDirectory(parent, 0, root);
  await vfs.getAttributes(inside);

  // In a cluster a release waits until other nodes have confirmed all closes.
  const release = vi.spyOn(remote, "releaseLease").mockReturnValueOnce();
  const changed = other.setAttributes(child, { mode: 0o700 }, root);
  await expect.poll(() => release.mock.calls.length).toBe(1);
  await vfs.readDirectory(listing.handle, 0, true, ({ name }) => name !== "child");
  remote.releaseLease(...(release.mock.calls[0] as Parameters<typeof release>));
  await changed;
  await vfs.getAttributes(inside);
  const modes: (number | undefined)[] = [];
  await vfs.readDirectory(listing.handle, 2, true, ({ entry }) => modes.push(entry?.attributes.mode) > 0);
  expect(modes).toHaveLength(1);
  expect(modes).not.toContain(0o755);
});
