/**
 * Work on servers and drives while something else goes wrong. Needs root and /dev/fuse.
 */
import { basename, dirname } from "node:path";
import { setTimeout } from "node:timers/promises";
import { TestDrive, whyNoDrives } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { bytesOn, Operator } from "./operator.ts";

const isSkipped = whySkipped("interrupted work on servers") !== null;
const hasNoLoop = isSkipped || (await whyNoDrives("loop")) !== null;

test.skipIf(isSkipped)("a server that data depends on is not removed, and a drain outlasts a kill of the serving one", async () => {
  const prepare = (node: TestNode): void => {
    node.flags = ["--rebuild-rate", "512K"];
  };
  await Operator.with({ nodes: 4, drives: 1, prepare }, async (operator) => {
    const { cluster } = operator;
    await operator.settled(({ drives }) => drives.length === 4);
    await operator.write("before", 32);
    await operator.settled();
    const gone = [operator.node(3), operator.node(4)];
    await Promise.all(gone.map((node) => node.end("SIGKILL")));
    expect((await operator.until(/of file data cannot be read/)).health.level).toBe("critical");
    expect((await operator.cfs("admin node remove 4")).stderr).toContain("may have the only copy");
    await Promise.all(gone.map((node) => cluster.restart(node)));
    await operator.settled();

    const serving = await cluster.serving();
    const drain = operator.must("admin node drain 4", serving);
    await operator.until(({ healing }) => healing !== null && healing.doneBytes > 2 << 20);
    await serving.end("SIGKILL");
    await cluster.restart(serving);
    expect(await drain).toContain("you can switch it off");
    expect(bytesOn(await operator.settled(), 4)).toBe(0);
    expect(await operator.must("admin node remove 4", operator.node(4))).toContain("server 4 is removed");
    await Promise.all([operator.node(4), serving].map((node) => node.end("SIGKILL")));
    await operator.until(/is down/);
    await operator.compare();
  });
});

test.skipIf(hasNoLoop)("a drive of a server that does not serve is suspect when it is slow, and failed when it hangs", async () => {
  const drives: TestDrive[] = [];
  const prepare = async ({ number, data: [path = ""] }: TestNode): Promise<void> => {
    if (number === 2) drives.push(await TestDrive.make(dirname(path), basename(path), "loop", 512 << 20));
  };
  await Operator.with({ prepare }, async (operator) => {
    const slow = drives[0] ?? expect.unreachable("the drive was made");
    await operator.write("before", 4);
    await slow.freeze();
    try {
      // It answers only for a moment every few seconds. That can make the server hand over its
      // shards, and meanwhile the status says "try again".
      while (!/n2d1\) of server 2 is suspect: it needs \d+ ms/.test((await operator.until(() => true)).text)) {
        await Promise.all([setTimeout(2_500), operator.write(`at-${performance.now()}`, 0)]);
        await slow.thaw();
        await setTimeout(200);
        await slow.freeze();
      }
      await operator.until(/n2d1\) of server 2 is failed/);
    } finally {
      await slow.thaw();
    }
    await operator.settled();
    await operator.compare();
  });
});
