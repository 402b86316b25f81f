/** The reap of a file joins its unlink, and still frees only what nobody uses. */
import type { InodeNumber, Name } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { WaitBed } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const data = Buffer.alloc(20_000, "d");

async function open() {
  const bed = await WaitBed.open({ mountCount: 2 });
  const [here, there] = [bed.kernel(0), bed.kernel(1)];
  const ino = await bed.run(async () => {
    await here.mkdir("d");
    await here.writeFile("d/f", data);
    await here.syncAll();
    return here.inodeOf("d/f");
  });
  const isStored = (file: InodeNumber): boolean => {
    const all = bed.cluster.servers.list.map(({ service }) => service!.engine.shards);
    const shards = all.find((one) => one.has(shardOf(file, one.count))) ?? expect.unreachable();
    return shards.ofInode(file).state.inode(file) !== null;
  };
  const remove = async (): Promise<void> => {
    await here.unlink("d/f");
    await here.caches.link.pass(1_000);
    await here.syncAll();
  };
  return { bed, here, there, ino, isStored, remove };
}

test("a delete is one command", async () => {
  const { bed, here, ino, isStored, remove } = await open();
  expect(isStored(ino)).toBe(true);
  const { sent } = await bed.measure((counted) => counted(here, remove));
  expect([sent["command"], isStored(ino)]).toEqual([1, false]);
});

test.each(["here", "there"] as const)("a file that is open %s stays until it is closed", async (where) => {
  const { bed, ino, isStored, remove, ...kernels } = await open();
  await bed.run(async () => {
    const { link } = kernels[where].caches;
    const file = await kernels[where].open("d/f", "r");
    await remove();
    await link.pass(3e6);
    expect(await file.read(0, data.length)).toEqual(data);
    await file.close();
    await link.pass(500_000);
  });
  expect(isStored(ino)).toBe(false);
});

test("the server takes the two apart for a file that another mount has open", async () => {
  const { bed, here, there, ino, isStored } = await open();
  await bed.run(async () => {
    const [file, directory] = [await here.open("d/f", "r"), await here.inodeOf("d")];
    // No kernel knows the file there, as in a gateway. So the reap joins in the same step.
    await there.mounted.vfs.unlink(directory, "f" as Name, { uid: 0, gid: 0, pid: 0, groups: [] });
    await there.syncAll();
    expect(there.mounted.lastSeq).toBe(1);
    expect(await file.read(0, data.length)).toEqual(data);
    await file.close();
    await here.caches.link.pass(500_000);
  });
  expect(isStored(ino)).toBe(false);
});

test("a file goes although its unlink is sent without the reap, as after a kill", async () => {
  const { bed, here, ino, isStored, remove } = await open();
  const { session, node } = here.mounted;
  vi.spyOn(session, "openUnlink", "get").mockReturnValue({ ino, reap: () => undefined } as never);
  await bed.run(remove);
  expect(isStored(ino)).toBe(true);
  node.reconnect();
  await bed.run(() => here.caches.link.pass(5e6));
  expect(isStored(ino)).toBe(false);
});
