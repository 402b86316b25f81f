/** Small drives join large ones. Needs root and /dev/fuse. */
import { basename, dirname, join } from "node:path";
import { TestDrive } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

test.skipIf(whySkipped("unequal drives") !== null)("small drives lower no free space, and a command chooses more safety", async () => {
  const prepare = async ({ data }: TestNode): Promise<void> => {
    for (const path of data) await TestDrive.make(dirname(path), basename(path), "tmpfs", 2 ** 31);
  };
  await Operator.with({ nodes: 1, drives: 4, prepare }, async (operator) => {
    const base = dirname(operator.node(1).data[0]);
    const available = async () =>
      (JSON.parse((await operator.cfs("admin status --json")).stdout) as { availableBytes: number }).availableBytes;
    const add = async (name: string): Promise<string> => {
      await TestDrive.make(base, name, "tmpfs", 256 << 20);
      return await operator.must(`admin drive add ${join(base, name)}`);
    };
    await operator.write("before", 2);
    const beforeBytes = await available();
    await add("small1");
    expect(await add("small2")).toMatch(/survive 1 drive; .* survive 2 drives; .*cfs admin safety auto/);
    expect(await available()).toBeGreaterThan(beforeBytes);
    expect(await operator.must("admin safety auto")).toMatch(/auto .* 2 drives +in force/);
    await operator.settled(({ protection }) => protection.drives === 2);
    await operator.compare();
  });
});
