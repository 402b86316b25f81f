/** Needs root, /dev/fuse and loop devices. The advice for servers that run, but do not keep up. */
import { basename, dirname } from "node:path";
import { adminService } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, callUnary } from "@cfs/rpc";
import { TestDrive, whyNoDrives } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { startWithDefect, switchDefect } from "./defects.ts";
import { Follower } from "./follower.ts";
import { startDown } from "./stories.ts";

const options = { skip: whySkipped("advice for slow servers") !== null || (await whyNoDrives("loop")) !== null, timeout: 400_000 };

function withServers(body: (follower: Follower, loops: ReadonlyMap<TestNode, TestDrive>) => Promise<void>, shardCount = 3): Promise<void> {
  const loops = new Map<TestNode, TestDrive>();
  const prepare = async (node: TestNode): Promise<void> => {
    const [path = ""] = node.data;
    loops.set(node, await TestDrive.make(dirname(path), basename(path), "loop", 1 << 30));
  };
  return Operator.with({ nodes: 3, drives: 1, prepare, serverFlags: ["--shards", String(shardCount)] }, async (operator) => {
    const follower = new Follower(operator);
    await operator.write("first", 2);
    await operator.settled();
    await body(follower, loops);
    await follower.endsHealthy();
  });
}

test("a check of the data ends by itself, and a server that stays behind is restarted", options, () =>
  withServers(async (follower) => {
    const [{ operator }, { cluster }] = [follower, follower.operator];
    const other = async (): Promise<TestNode> => operator.node((await cluster.serving()).number === 1 ? 2 : 1);
    const slow = await other();
    await startWithDefect(operator, slow, "slow census");
    await cluster.until((nodes) => nodes.some(({ number, leads }) => number === slow.number && leads > 0));
    const unchecked = await follower.advice("not-checked");
    expect(await follower.follow(unchecked)).toContain("stop no server until this has ended by itself");
    await switchDefect(slow, "");
    await follower.endsHealthy();

    await switchDefect(slow, "deaf");
    await operator.write("unheard", 0);
    const behind = await follower.advice("server-behind");
    expect(behind.screen).toMatch(new RegExp(`server ${slow.number} is behind.*restart it`));
    expect(await follower.follow(behind)).toContain(slow.address);
    await slow.end("SIGTERM");
    await cluster.restart(slow);
  }),
);

test("frozen drives are thawed, on one server and on those that have to elect a coordinator", options, () =>
  withServers(async (follower, loops) => {
    const { operator } = follower;
    const whileFrozen = async <Result>(nodes: readonly TestNode[], body: () => Promise<Result>): Promise<Result> => {
      const drives = nodes.flatMap((node) => loops.get(node) ?? []);
      await Promise.all(drives.map((drive) => drive.freeze()));
      try {
        return await body();
      } finally {
        await Promise.all(drives.map((drive) => drive.thaw()));
      }
    };
    await whileFrozen([operator.node(2)], async () => {
      await operator.write("without-the-second", 2);
      const { screen } = await follower.advice("server-silent");
      expect(screen).toMatch(/kernel log of server 2 .*a frozen file system/);
      expect(screen).not.toMatch(/node remove|replace/);
    });
    await follower.endsHealthy();

    const coordinator = await operator.cluster.serving();
    const others = operator.cluster.nodes.filter((node) => node !== coordinator);
    const advice = await whileFrozen(others, async () => {
      await coordinator.end("SIGKILL");
      return follower.advice("no-coordinator", "server-down");
    });
    expect(advice.screen).toMatch(/start the servers that are down, and look for drives that hang/);
    await startDown(follower, advice);
  }),
);

test("the only server whose drives take data is started again", options, () =>
  withServers(async (follower) => {
    const [{ operator }, { cluster }] = [follower, follower.operator];
    const coordinator = await cluster.serving();
    const kept = operator.node(coordinator.number === 1 ? 2 : 1);
    await startWithDefect(operator, kept, "");
    await operator.settled();
    // A shrink begins, and the server that stays dies before it has got all votes.
    await switchDefect(kept, "deaf");
    await operator.write("unheard", 0);
    await operator.until(/is behind/);
    const [number = 0, ...others] = cluster.nodes.flatMap((node) => (node === kept ? [] : node.number));
    const shrink = { number, others, undo: false, leavesOne: true };
    await callUnary({ clock: systemClock() }, addressOf(coordinator.address), adminService.nodeDrain, shrink, { timeoutMs: 30_000 });
    await kept.end("SIGKILL");
    const advice = await follower.advice("no-drive");
    expect(advice.screen).toContain("keep its disks");
    expect(advice.screen).not.toMatch(/node remove|replace/);
    await startDown(follower, advice);
    await operator.until(({ health }) => health.level !== "critical");
    for (const going of [number, ...others]) await operator.must(`admin node undrain ${going}`);
  }, 1),
);
