/** The limits and the records of the registry. */
import { silentLogger } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { expect, test, vi } from "vitest";
import type { Share } from "../shares/share.ts";
import { Grace } from "./grace.ts";
import { LockRegistry, wholeFile } from "./lock-registry.ts";

test("logs why it refuses a lock at its limit", async () => {
  const warn = vi.fn<Logger["warn"]>();
  const registry = new LockRegistry(
    new Grace({ startCount: 1, clients: [], save: () => Promise.resolve() }, 10),
    { ...silentLogger, warn },
    0,
  );
  const share = { tag: "", options: { name: "/share" } } as Share;
  await expect(registry.lock({ share, id: "", client: "", name: "" }, wholeFile, false)).rejects.toThrow("NOSPC");
  expect(JSON.stringify(warn.mock.calls)).toMatch(/too many.*share.*ulimit/);
});

test("an NFSv4 client that has lost a lock in an outage may not reclaim after a restart", async () => {
  let stored: readonly string[] = [];
  const save = (keys: readonly string[]): Promise<void> => Promise.resolve(void (stored = keys));
  const registry = new LockRegistry(new Grace({ startCount: 1, clients: [], save }, 10), silentLogger, 10);
  const locks = { isLost: false, set: () => Promise.resolve(true) };
  const share = { tag: "", tree: { openLocks: () => locks }, options: {} } as unknown as Share;
  await registry.lock({ share, id: "", client: "client", name: "" }, wholeFile, false);
  await registry.renew();
  expect(stored).toEqual(["client"]);
  locks.isLost = true;
  await registry.renew();
  expect(stored).toEqual([]);
});
