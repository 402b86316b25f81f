/** How long programs stall when a server fails. Simulated time does not depend on the machine. */
import { expect, test } from "vitest";

import { Crowd } from "./crowd.ts";
import type { Mounted } from "./mount-node.ts";
import { PathShell } from "./path-shell.ts";

const cases = [1, 2, 3].flatMap((server) => (["dies", "freezes"] as const).map((fault) => ({ server, fault })));

test.each(cases)("a program that writes and syncs goes on within 3 s when server $server $fault", async ({ server, fault }) => {
  const crowd = new Crowd(server, true, [3]);
  const { sim } = crowd;
  crowd.wires.delayMeanUs = 300;
  await crowd.start();
  const { vfs, session } = crowd.mounted[0] as Mounted;
  const shell = new PathShell(vfs);
  const save = async (name: string): Promise<number> => {
    session.checkLeases();
    // New directories go to all shards, so each server has a part in this.
    for (const path of [name, `${name}/a`, `${name}/a/b`]) await shell.mkdir(path);
    await shell.write(`${name}/a/b/file`, name);
    await vfs.syncAll();
    return sim.nowUs;
  };
  await crowd.finish(save("before"));
  const [victim, failedUs] = [crowd.servers.list[server - 1], sim.nowUs];
  if (fault === "dies") victim?.crash("kill");
  else victim?.process.pause();
  const stallSec = ((await crowd.finish(save("after"))) - failedUs) / 1e6;
  expect(stallSec).toBeLessThan(3);
});
