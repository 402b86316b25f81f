/** One of three servers is slow to take connections, and a mount connects again. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";

import { plainFile } from "./crowd-program.ts";
import { Crowd } from "./crowd.ts";
import type { Mounted } from "./mount-node.ts";
import { superuser } from "./mount-user.ts";

/**
 * The leases of a mount expire, and the server `slow` takes `delayUs` for its next connection.
 * Another mount needs the leases meanwhile. Returns how often the first one was suspended.
 */
async function suspensions(slow: number, delayUs: number): Promise<number> {
  const crowd = new Crowd(1, false, [3]);
  const { sim, wires } = crowd;
  await crowd.start();
  const [one, other] = crowd.mounted as [Mounted, Mounted];
  const { process } = one.node;
  const connect = wires.connect.bind(wires);
  const endUs = sim.nowUs + 3e6 + delayUs;
  vi.spyOn(wires, "connect").mockImplementation(async (client, server, ...rest) => {
    if (client === process && server === slow && sim.nowUs < endUs)
      await new Promise<void>((resolve) => process.after(endUs - sim.nowUs, resolve));
    return connect(client, server, ...rest);
  });
  await crowd.finish(one.vfs.makeNode(rootInode, "one" as Name, plainFile, superuser));
  process.pause();
  await sim.run(sim.nowUs + 2.6e6);
  process.resume();
  one.session.checkLeases();
  await sim.run(sim.nowUs + 0.2e6);
  await crowd.finish(other.vfs.makeNode(rootInode, "other" as Name, plainFile, superuser));
  await sim.run(Math.max(sim.nowUs, endUs) + 3e6);
  return one.suspensionCount;
}

test.each([1, 2, 3])("a mount is not suspended while it waits for server %i", async (slow) => {
  expect(await suspensions(slow, 6e6)).toBe(0);
});

test("the others do not wait forever for a mount that waits for the coordinator", async () => {
  expect(await suspensions(1, 15e6)).toBe(1);
});

test.each([2, 3])("server %i can be slow for any time, because nobody needs the mount there", async (slow) => {
  expect(await suspensions(slow, 15e6)).toBe(0);
});
