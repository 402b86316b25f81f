/** What a cache of content is told about live files. */
import { rootInode } from "@cfs/core";
import type { ContentCache, StoredFile } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { Mounted, whileTimePasses, withTwo } from "./fixture.ts";

const data = Buffer.alloc(9_000, 1);

async function stored(mount: Mounted, name = "file"): Promise<{ handle: number; file: StoredFile }> {
  const handle = await mount.open(await mount.make(name));
  await mount.write(handle, 0, data);
  await mount.vfs.syncAll();
  return { handle, file: (await mount.vfs.storedFile(handle)) ?? expect.unreachable() };
}

test("only durable extents go through the cache, and an access time is no change", async () => {
  const read = vi.fn<ContentCache["read"]>((file, offsetBytes, lengthBytes) => file.fetch(offsetBytes, lengthBytes));
  const mount = new Mounted({ cache: { read } });
  const permit = vi.fn<() => void>();
  mount.vfs.permits.taker = { wants: () => true, permit, revoke: () => undefined };
  const { handle, file } = await stored(mount);
  const { atime } = await mount.attributes(file.ino);
  expect(await mount.read(handle, 0, 20_000)).toEqual(data);
  expect((await mount.attributes(file.ino)).atime).not.toEqual(atime);
  // The access time is not due any more, so only the cache stands against a permit.
  await mount.read(handle, 0, 20_000);
  expect([read.mock.calls.length, permit.mock.calls.length, file.isCurrent()]).toEqual([2, 0, true]);
  const writing = mount.write(handle, 0, "new");
  expect([mount.vfs.storedFile(handle), file.isCurrent()]).toEqual([null, false]);
  await writing;
  const small = await mount.open(await mount.make("small"));
  await mount.write(small, 0, "inline");
  await mount.vfs.syncAll();
  expect(await mount.vfs.storedFile(small)).toBeNull();
  expect((await mount.vfs.storedFile(handle))?.version).toBeGreaterThan(file.version);
});

const endings: Record<string, (mount: Mounted, file: StoredFile) => unknown> = {
  "expired leases": ({ remote }) => remote.listener?.onLeasesExpired(),
  "leases that have run out unnoticed": ({ remote }) => Object.defineProperty(remote, "leaseLeftMs", { value: -1 }),
  "a suspension": ({ remote }) => remote.listener?.onSuspended?.(false),
  "a rejection": ({ remote }, { ino }) => remote.listener?.onRejected({ seq: 2, errno: 28, message: "full", ino }),
  "a lost session": ({ remote }) => remote.listener?.onSessionLost("evicted"),
  "a change by another mount": async (mount, { ino }) => {
    const other = new Mounted({ server: mount.server });
    const change = async (): Promise<void> => {
      await other.write(await other.open(ino), 0, "new");
      await mount.attributes(ino);
    };
    await whileTimePasses([mount, other], change());
  },
};

test.for(Object.entries(endings))("a file is not current after %s", async ([, end]) => {
  const mount = new Mounted();
  const { file } = await stored(mount);
  expect(file.isCurrent()).toBe(true);
  await end(mount, file);
  expect(file.isCurrent()).toBe(false);
});

test("neighbours leave a file to the mount that writes it", () =>
  withTwo(async (one, other) => {
    const [first, second, written] = [await stored(one, "a"), await stored(one, "b"), await stored(one, "c")];
    await other.write(await other.open(written.file.ino), 0, "new");
    await one.lookup("a");
    const { atime } = await one.attributes(rootInode);
    const found = (await Array.fromAsync(first.file.neighbours())).flat();
    expect(new Set(found.map(({ ino }) => ino))).toEqual(new Set([first.file.ino, second.file.ino]));
    expect(other.vfs.leases.mayChange(written.file.ino)).toBe(true);
    expect((await one.attributes(rootInode)).atime).toEqual(atime);
  }));
