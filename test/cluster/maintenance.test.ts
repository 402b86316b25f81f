/** A server goes into maintenance, stops, and comes back. Needs root and /dev/fuse. */
import { readFileSync } from "node:fs";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const reason = whySkipped("the maintenance of a server");
const patiently = { timeout: 60_000, interval: 1_000 };

test.skipIf(reason !== null)("the coordinator hands over, and nothing is rebuilt until its time ends", async () => {
  const prepare = (node: TestNode): void => void (node.flags = ["--rebuild-after", "3s"]);
  await Operator.with({ nodes: 3, drives: 1, prepare }, async (operator) => {
    await operator.write("before", 4);
    await operator.settled();
    expect(await operator.must("admin maintenance start 1")).toMatch("server 1 is in maintenance for 2 h 00 min, and you can stop it");
    expect((await operator.cfs("admin maintenance start 2")).stderr).toMatch(/servers 1, 2 would be missing.*--force/s);
    expect((await operator.cfs("admin maintenance start 9")).stderr).toMatch("there is no server 9");

    // The mount was given only the address of this one.
    await operator.node(1).end("SIGTERM");
    await operator.write("during", 4);
    const down = await operator.until(/server 1 is down and in maintenance, for another [12] h/);
    expect(down.text).not.toMatch("give it up");
    const listed = async (): Promise<{ leftSec: number }[]> =>
      (JSON.parse(await operator.must("admin maintenance list --json")) as { servers: { leftSec: number }[] }).servers;
    const [first] = await listed();
    expect(first).toMatchObject({ number: 1, isUp: false, leads: 0 });
    await expect.poll(async () => (await listed())[0]?.leftSec, patiently).toBeLessThan((first?.leftSec ?? 0) - 3);
    for (const number of [2, 3]) expect(readFileSync(operator.node(number).logPath, "utf8")).not.toMatch(/rebuilt on the others","node":1/);
    const metrics = async (): Promise<string> => operator.metrics(await operator.cluster.serving());
    await expect.poll(metrics, patiently).toMatch(/^cfs_node_maintenance\{node="1".* 1$/m);

    await operator.cfs("admin maintenance start 1 --for 2s");
    await operator.until(/server 1 .* is down for so long that the others take over its data/);
    const forced = await operator.cfs("admin maintenance start 2 --force");
    expect([forced.code, forced.stdout]).toEqual([3, expect.stringContaining("programs may wait when it stops")]);
    expect(await operator.must("admin maintenance stop 2")).toMatch("server 2 is out of maintenance");
    await operator.cluster.restart(operator.node(1));
    await operator.until(({ nodes }) => nodes.every(({ leads, maintenanceUntilSec }) => leads > 0 && maintenanceUntilSec === 0));
    await expect.poll(() => operator.must("admin events"), patiently).toMatch("the maintenance of server 1 has ended");
    await operator.compare();
  });
});

test.skipIf(reason !== null)("a host with two servers is drained and removed by its name", async () => {
  let count = 0;
  const prepare = (node: TestNode): void => void (node.flags = [3, 4].includes(++count) ? ["--label", "host=big"] : []);
  await Operator.with({ nodes: 5, drives: 2, prepare }, async (operator) => {
    await operator.write("before", 4);
    expect((await operator.cfs("admin node drain small")).stderr).toMatch("there is no host small");
    expect((await operator.cfs("admin node remove big")).stderr).toMatch("drain it first");
    expect(await operator.must("admin node drain big")).toMatch("host big is drained");
    expect(await operator.must("admin node remove big")).toMatch("host big is removed");
    expect((await operator.status()).nodes.map(({ number }) => number)).toEqual([1, 2, 5]);
    await operator.compare();
  });
});
