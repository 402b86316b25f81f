/** Mounts that share a directory take only those inodes from each other that they need. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Invalidation } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { root, turn, withTwo } from "./fixture.ts";
import type { Mounted } from "./fixture.ts";

function forgottenBy({ vfs }: Mounted): Set<InodeNumber> {
  const forgotten = new Set<InodeNumber>();
  vfs.onInvalidate = (what: Invalidation, done) => {
    if ("ino" in what) forgotten.add(what.ino);
    done?.();
  };
  return forgotten;
}

async function makeFiles(mount: Mounted, count: number): Promise<InodeNumber[]> {
  const files: InodeNumber[] = [];
  for (let number = 0; number < count; number++) files.push(await mount.make(`${number}`));
  await mount.vfs.syncAll();
  return files;
}

/** Whether the kernel may keep its pages. */
async function reopen({ vfs }: Mounted, ino: InodeNumber): Promise<boolean> {
  const { handle, keepCache } = await vfs.open(ino, 0, root);
  (await vfs.read(handle, 0, 0)).release();
  await vfs.release(handle);
  return keepCache;
}

test("records, names and pages of a file stay while another mount changes its directory", () =>
  withTwo(async (one, other) => {
    const ino = await other.make("file");
    await other.write(await other.open(ino), 0, "text");
    await one.attributes(rootInode);
    await one.lookup("file");
    await reopen(one, ino);
    const forgotten = forgottenBy(one);
    await other.make("neighbour");
    expect([...forgotten]).toEqual([rootInode]);
    await one.attributes(rootInode);
    const { callCount } = one.remote;
    expect([(await one.lookup("file")).attributes.ino, await reopen(one, ino), one.remote.callCount]).toEqual([ino, true, callCount]);
  }));

test.each(["the same", "another"])("a name goes when %s mount renames its file", (who) =>
  withTwo(async (one, other) => {
    await one.make("file");
    await other.make("neighbour");
    await (who === "another" ? other : one).vfs.rename(rootInode, "file" as Name, rootInode, "moved" as Name, 0, root);
    await one.lookup("moved");
    await other.make("one more");
    await expect(one.lookup("file")).rejects.toMatchObject({ code: "NOT_FOUND" });
  }),
);

test("mounts write a new file each in one directory without a question to the server", () =>
  withTwo(async (one, other) => {
    const handles = [await one.open(await one.make("a")), await other.open(await other.make("b")), await one.open(await one.make("c"))];
    const before = one.remote.callCount + other.remote.callCount;
    for (const [at, mount] of [one, other, one].entries()) await mount.write(handles[at] as number, 0, "text");
    expect(one.remote.callCount + other.remote.callCount).toBe(before);
    expect((await other.lookup("c")).attributes.sizeBytes).toBe(4);
  }));

test("a reader of another mount's files costs one recall", () =>
  withTwo(async (one, other) => {
    await makeFiles(one, 50);
    const recalled = vi.spyOn(one.remote, "recalled");
    for (let number = 0; number < 50; number++) await other.lookup(`${number}`);
    expect(recalled).toHaveBeenCalledTimes(1);
  }));

test("a mount that removes many files of another one soon needs no recalls, and leaves it its open file", () =>
  withTwo(async (one, other) => {
    const files = await makeFiles(one, 321);
    const open = files[320] as InodeNumber;
    await one.open(open, 0);
    const forgotten = forgottenBy(one);
    await other.list(rootInode, true);
    const recalled = vi.spyOn(one.vfs.leases, "recall");
    for (let number = 0; number < 320; number++) {
      await other.vfs.unlink(rootInode, `${number}` as Name, root);
      await turn();
    }
    expect(recalled.mock.calls.length).toBeLessThan(15);
    expect(forgotten.has(open)).toBe(false);
  }));

test("a split and the number of leases have limits, and the kernel forgets what exceeds them", () =>
  withTwo(async (one, other) => {
    const files = await makeFiles(one, 17_000);
    const forgotten = forgottenBy(one);
    await other.make("neighbour");
    const { leases } = one.server.sharing;
    const lost = files.filter((ino) => leases.held(one.remote.clientId, ino) === "none");
    expect([lost.length > 0, lost.every((ino) => forgotten.has(ino))]).toEqual([true, true]);
    for (let number = 0; number < 17_000; number++) files.push(await one.make(`more ${number}`));
    await turn();
    expect(files.filter((ino) => leases.held(one.remote.clientId, ino) !== "none").length).toBeLessThan(32_768);
  }));

test("a release passes the commands of its mount, unless they use the inode", () =>
  withTwo(async (one, other) => {
    const [source, target, idle] = (await makeFiles(one, 3)) as [InodeNumber, InodeNumber, InodeNumber];
    const [from, to] = [await one.open(source), await one.open(target)];
    await one.write(from, 0, new Uint8Array(8192));
    await one.vfs.syncAll();
    vi.spyOn(one.server, "makeDurable").mockReturnValue();
    await one.vfs.copyRange(from, 0, to, 0, 8192, root);
    const released = vi.spyOn(one.remote, "releaseLease");
    for (const ino of [idle, source, target]) await other.change(ino, { mode: 0o600 });
    expect(released.mock.calls.map(([{ key }, , details]) => [key, details?.isAhead])).toEqual([
      [0, true],
      [idle, true],
      [source, false],
      [target, false],
    ]);
  }));
