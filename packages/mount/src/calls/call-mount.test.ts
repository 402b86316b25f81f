import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer } from "node:net";
import { dirname } from "node:path";
import { expect, test } from "vitest";
import { callSocketsOf } from "../socket-paths.ts";
import { callMount } from "./call-mount.ts";

test.skipIf(process.getuid?.() !== 0)("a worker that ends before it accepts a call counts as absent", async () => {
  const mount = { mountpoint: `/no/mount-${process.pid}`, options: "user_id=0" };
  const [path = ""] = callSocketsOf(mount);
  mkdirSync(dirname(path), { recursive: true });
  const worker = createServer().listen(path);
  await once(worker, "listening");
  const call = callMount(mount, { method: "usage", args: {} }, { signal: new AbortController().signal });
  worker.close();
  await expect(call).rejects.toThrow("takes no commands");
});
