/** What it costs the servers when a job reads many files by their paths. */
import { CfsError, rootInode, viewHoldMs } from "@cfs/core";
import type { Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { BrowsingVfs, SnapshotFiles } from "@cfs/vfs";
import type { ContentCache, SnapshotRemote } from "@cfs/vfs";
import { expect, test } from "vitest";
import { ApplierBed, namesOf } from "./applier-bed.ts";
import { root, turn } from "./fixture.ts";

const cache: ContentCache = { read: () => ({ lengthBytes: 6, parts: [Buffer.from("cached")], release() {} }) };

async function dataSet(directoryCount: number, fileCount: number, contentOf = (path: string) => path) {
  const bed = new ApplierBed();
  const paths = Array.from({ length: fileCount }, (_, at) => `c${at % directoryCount}/${at}.jpg`);
  for (let at = 0; at < directoryCount; at++) await bed.directory(`c${at}`);
  for (const path of paths) await bed.file(path, contentOf(path));
  const cut = await bed.cut();
  await bed.remount();
  const { mounted } = bed;
  const remote = {
    honorsViewHolds: true,
    state: {},
    welcomeCount: 1,
    isDeleted: false,
    requestCount: 0,
    async fetchSnapshots() {
      remote.requestCount++;
      return remote.isDeleted ? [] : [{ name: "v1" as Name, cut, timeMs: 0, ino: rootInode }];
    },
    viewAt(): ReturnType<SnapshotRemote["viewAt"]> {
      remote.requestCount++;
      if (remote.isDeleted) throw new CfsError("STALE_HANDLE", "the snapshot has been deleted");
      return mounted.remote.viewAt(cut);
    },
  };
  const clock = new ManualClock();
  const vfs = new BrowsingVfs(mounted.vfs, new SnapshotFiles(remote, clock, mounted.vfs, { cache }));
  const open = async (path: string): Promise<number> => {
    let ino = rootInode;
    for (const name of namesOf(path)) ({ ino } = (await vfs.lookup(ino, name, root)).attributes);
    return (await vfs.open(ino, 0, root)).handle;
  };
  const read = async (handle: number): Promise<string> => Buffer.concat((await vfs.read(handle, 0, 100)).parts).toString();
  /** Returns the number of requests. */
  const epoch = async (): Promise<number> => {
    remote.requestCount = 0;
    for (const path of paths) expect(await read(await open(`.snapshots/v1/${path}`))).toBe(path);
    return remote.requestCount;
  };
  return { mounted, paths, remote, clock, vfs, open, read, epoch };
}

test.for([
  [1, 1_200, 20],
  [20, 600, 90],
] as const)("%i directories with %i inline files cost up to %i requests, and then none", async ([directories, files, requestsMax]) => {
  const { epoch, open } = await dataSet(directories, files);
  expect(await epoch()).toBeLessThanOrEqual(requestsMax);
  expect(await epoch()).toBe(0);
  await expect(open(".snapshots/v1/c0/missing")).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("nothing of a snapshot outlasts a new connection, because the cluster may have been restored", async () => {
  const { epoch, remote } = await dataSet(2, 40);
  const requestCount = await epoch();
  remote.welcomeCount++;
  remote.state = {};
  expect(await epoch()).toBe(requestCount);
});

test("a hold is renewed in the background, and older servers are asked for each path", async () => {
  const { epoch, clock, remote, vfs } = await dataSet(1, 10);
  const folder = () => vfs.lookup(rootInode, ".snapshots" as Name, root);
  await epoch();
  for (let round = 0; round < 3; round++) {
    remote.requestCount = 0;
    clock.advance(viewHoldMs - 100);
    expect([folder(), folder()]).toMatchObject([{ validity: { entryMs: 100 } }, {}]);
    await turn();
    expect(remote.requestCount).toBe(1);
  }
  remote.honorsViewHolds = false;
  expect(await epoch()).toBe(20);
  expect((await folder()).validity.entryMs).toBe(0);
});

test.for(["time", "connection"])("the cache serves a snapshot only until the %s of its hold ends", async (end) => {
  const { open, read, clock, remote, vfs } = await dataSet(2, 10, () => "x".repeat(5_000));
  const handle = await open(".snapshots/v1/c0/0.jpg");
  expect(await read(handle)).toBe("cached");
  const file = (await vfs.storedFile(handle)) ?? expect.unreachable();
  expect((await Array.fromAsync(file.neighbours())).flat()).toHaveLength(5);
  remote.isDeleted = true;
  if (end === "time") clock.advance(viewHoldMs);
  else remote.state = {};
  await expect(read(handle)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  await expect(open(".snapshots")).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("live directories are fetched whole although their misses are seconds apart", async () => {
  const { open, paths, mounted } = await dataSet(10, 200);
  for (const path of paths) {
    await open(path);
    mounted.clock.advance(300);
  }
  expect([...mounted.remote.calls.values()].reduce((sum, count) => sum + count)).toBeLessThan(40);
});
