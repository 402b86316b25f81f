/**
 * Needs root, /dev/fuse and network namespaces. Mounts wait for locks on all nodes of a cluster,
 * and the reports name who waits for whom, and for which path.
 */
import { join } from "node:path";
import type { ClientListReply } from "@cfs/api";
import { expect, test } from "vitest";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";

/** Locks all files, then creates the first argument, and ends when the second one exists. */
const locker = `
import fcntl, os, sys, threading, time
locked, stop, *paths = sys.argv[1:]
lockers = [threading.Thread(target=fcntl.flock, args=(os.open(path, os.O_RDONLY), fcntl.LOCK_EX)) for path in paths]
for one in lockers: one.start()
for one in lockers: one.join()
open(locked, "w").close()
while not os.path.exists(stop): time.sleep(0.1)`;

test.skipIf(isSkipped())("the reports show who waits for whom on all nodes", { timeout: testTimeoutMs }, async () => {
  await withSite(async (site) => {
    await site.growTo(3);
    const [holder, waiter] = await Promise.all([site.mount(), site.mount([])]);
    const paths = ["/private/file", ...Array.from({ length: 8 }, (_, index) => `/open/${index}/file`)];
    const below = (root: string): string[] => paths.map((path) => join(root, path));
    await site.must("sh", "-ec", 'for file; do install -D -m 644 /dev/null "$file"; done', "sh", ...below(holder.path));
    await site.must("chmod", "711", join(holder.path, "private"));
    const [locked, stop] = [join(site.base, "locked"), join(site.base, "stop")];
    const holding = site.run("python3", ["-c", locker, locked, stop, ...below(holder.path)]);
    await site.until("the files are locked", async () => (await site.run("test", ["-e", locked])).code === 0);
    const waiting = site.run("python3", ["-c", locker, locked, stop, ...below(waiter.path)]);
    const list = (): Promise<ClientListReply> => site.admin("admin", "client", "list");
    await site.until("all waits are listed", async () => (await list()).waits.filter(({ path }) => path !== "").length === paths.length);

    const { clients, waits } = await list();
    const idAt = (path: string): string | undefined => clients.find(({ mountpoint }) => mountpoint === path)?.clientId;
    expect(waits.map(({ path }) => path).toSorted()).toEqual(paths.toSorted());
    for (const wait of waits) expect(wait).toMatchObject({ waiter: idAt(waiter.path), holders: [idAt(holder.path)], kind: "lock" });
    expect(await holder.cfs("status")).toMatch(
      new RegExp(`${waiter.path} has waited .* write lock on /private/file, held by .*${holder.path}`),
    );
    for (const { address } of site.servers) {
      const shown = await waiter.cfs("status", "--json", "--server", address);
      expect(shown).toContain("/open/0/file");
      expect(shown).not.toContain("/private");
    }

    await site.must("touch", stop);
    expect((await Promise.all([holding, waiting])).map(({ code }) => code)).toEqual([0, 0]);
    expect((await list()).waits).toEqual([]);

    await site.must("sh", "-c", 'echo early > "$0"; sync "$0"', join(holder.path, "news"));
    await site.network.isolate([holder.host]);
    await site.must("cat", join(waiter.path, "news"));
    await site.until("the silent mount is suspended", async () => (await list()).clients.some(({ isSuspended }) => isSuspended));
    await site.network.heal();
  });
});
