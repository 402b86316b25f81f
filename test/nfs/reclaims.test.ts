/** A gateway without a service restarts, and a stranger uses a locked file meanwhile. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { programs } from "@cfs/nfs/testing";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { encode, RawClient } from "./raw-client.ts";
import { beginSession, op, openSession, resultOf } from "./raw-session.ts";
import type { RawSession } from "./raw-session.ts";
import { patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

const site = new Site();
let server: Service;
let stranger: Service;

function start(state: string, share: object): Promise<Service> {
  const stores = { main: { type: "cluster", server: `127.0.0.1:${server.port}` } };
  return site.gateway({
    state,
    lease: "10m",
    ...("directory" in share ? {} : { stores }),
    shares: [{ name: "shared", squash: "none", ...share }],
  });
}

async function lock(session: RawSession, file: string, isReclaim: boolean, offset = 0n): Promise<void> {
  const opened = await resultOf(session, file, op.open, 0, 3, 0, 0n, "opener", 0, ...(isReclaim ? [1, 0] : [4]));
  await resultOf(session, file, op.lock, 2, Number(isReclaim), offset, 100n, 1, 0, { fixed: opened.fixed(16) }, 0, 0n, "locker");
}

beforeAll(async () => {
  server = await site.server();
  stranger = await start("stranger", { metadata: "main" });
});
afterAll(() => site[Symbol.asyncDispose]());

describe.each(["directory", "cluster"])("in a %s", (kind) => {
  const share = kind === "directory" ? { directory: site.directory("files") } : { metadata: "main" };

  async function changeAsStranger(name: string, hasCrashed: boolean): Promise<void> {
    // Linux frees the locks at once, and a change within a second of a crash stays unnoticed.
    if (kind === "directory") return sleep(hasCrashed ? 1100 : 0).then(() => writeFileSync(join(site.base, "files", name), "theirs"));
    using client = await RawClient.connect(stranger);
    const file = await client.lookup(await client.mount("shared"), name);
    const range = ["host", file, "", 1, 0n, 1n];
    const tryLock = async (): Promise<number> => (await client.rpc.call(programs.nlm, 4, 2, encode("", 0, 1, ...range, 0, 1))).u64();
    await expect.poll(tryLock, patiently).toBe(0);
    await client.write(file, 0, "theirs", 2);
    await client.rpc.call(programs.nlm, 4, 4, encode("", ...range));
  }

  test.each(["SIGTERM", "SIGKILL"] as const)(
    "after %s, a client gets its lock back only on the file that nobody has changed",
    async (signal) => {
      const gateway = await start(`${kind}-${signal}`, share);
      using before = await RawClient.connect(gateway);
      const top = await before.mount("shared");
      const [kept, taken] = [await before.create(top, `kept-${signal}`), await before.create(top, `taken-${signal}`)];
      const first = await openSession(before.rpc, "client");
      for (const file of [kept, taken]) await lock(first, file, false);
      // The writes come later than the time that the first lock has recorded.
      await sleep(1500);
      for (const file of [kept, taken]) await before.write(file, 0, "mine", 2);
      await gateway.stop(signal);
      await changeAsStranger(`taken-${signal}`, signal === "SIGKILL");
      await gateway.start();
      using after = await RawClient.connect(gateway);
      const second = await beginSession(after.rpc, "client");
      await lock(second, kept, true);
      await expect(lock(second, taken, true)).rejects.toThrow("RECLAIM_CONFLICT");
      await expect.poll(() => gateway.log).toContain("the file has changed while the gateway was away");
      await gateway.stop();
    },
  );

  test("the write of one client does not cost another one its lock on that file", async () => {
    const gateway = await start(`${kind}-two`, share);
    using before = await RawClient.connect(gateway);
    const file = await before.create(await before.mount("shared"), "two");
    await lock(await openSession(before.rpc, "early"), file, false);
    await lock(await openSession(before.rpc, "late"), file, false, 100n);
    await gateway.stop();
    await gateway.start();
    using after = await RawClient.connect(gateway);
    for (const [name, offset] of [
      ["early", 0n],
      ["late", 100n],
    ] as const) {
      const session = await beginSession(after.rpc, name);
      await lock(session, file, true, offset);
      await expect(after.write(file, 0, "mine")).rejects.toThrow(/JUKEBOX|DELAY/);
      await session.send([op.reclaimComplete, 0]);
    }
    await after.write(file, 0, "mine");
    await gateway.stop();
  });
});
