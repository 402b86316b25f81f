/** The lists of `cfs top`, from a new mount and one of an older release. */
import { noLoad, shownInode, silentLogger } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { WatchedMount } from "@cfs/session/server";
import { expect, test } from "vitest";
import { LoadWatch } from "./load-watch.ts";

const counts = (operations: number, readBytes = 0) => ({ operations, readBytes, writtenBytes: 0 });
const paths = new Map([[1, "/a"], [2, "/a/stray"], [3, "/b"]]); // prettier-ignore

test("rates are joined by path, old mounts have totals, and the questions end with the last look", async () => {
  const clock = new ManualClock();
  let askedCount = 0;
  const directories = [{ uid: 5, ino: 1, ...counts(10) }, { uid: 7, ino: 3, ...counts(1, 500) }]; // prettier-ignore
  const report = { ...noLoad, elapsedMs: 1_000, total: counts(31, 500), directories, strays: [{ uid: 6, ino: 2, ...counts(20) }] };
  const mount = (name: string, isDetailed: boolean): WatchedMount => {
    const ask = (onReport: (one: typeof report) => void): unknown =>
      isDetailed && onReport({ ...report, elapsedMs: askedCount++ && 1_000 });
    const mountpoint = isDetailed ? "/mnt" : "nfs gateway on port 2049";
    return { clientId: name as ClientId, host: name, mountpoint, load: { isDetailed, ask } as unknown as WatchedMount["load"] };
  };
  const watch = new LoadWatch({
    mounts: () => [mount("new", true), mount("old", false)],
    nodes: [1, 2],
    fetch: async () => [{ clientId: "old", ...counts(1_000 + clock.monotonicMs() / 10) }],
    paths: { find: async () => undefined, of: (ino) => ({ path: paths.get(ino) ?? "", isPublic: true }) },
    clock,
    logger: silentLogger,
  });
  const top = async (order: string) => (await Promise.all([watch.top({ windowMs: 0, countMax: 0, order }), clock.run(2_500)]))[0];
  const first = await top("");
  expect(first).toMatchObject({ mountCount: 2, gatewayCount: 1 });
  expect(first.mounts.map(({ host, isDetailed, load }) => [host, isDetailed, load.operations])).toEqual([["old", false, 200], ["new", true, 31]]); // prettier-ignore
  expect(first.directories.map(({ path, load, uids }) => [path, load.operations, uids])).toEqual([["/a", 30, [6, 5]], ["/b", 1, [7]]]); // prettier-ignore
  expect(first.directories[1]?.inode).toBe(shownInode(3 as InodeNumber));
  expect((await top("read")).directories[0]?.path).toBe("/b");
  await expect(watch.top({ windowMs: 0, countMax: 0, order: "constructor" })).rejects.toThrow("INVALID");
  await clock.run(12_000);
  const before = askedCount;
  await clock.run(60_000);
  expect(askedCount).toBe(before);

  // The list of gateways asks no other mount, and a poll does not wait for the clock.
  const [loads] = await Promise.all([watch.loadsOf(new Set(["old"]), false), clock.run(2_500)]);
  expect([loads.get("old")?.operations, askedCount]).toEqual([200, before]);
  expect(await watch.top({ windowMs: 0, countMax: 0, order: "", isPoll: true })).toMatchObject({ windowMs: 0, mounts: [] });
});
