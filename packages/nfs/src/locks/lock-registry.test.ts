/** The limits of the registry. */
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
