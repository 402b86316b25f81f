/** Needs root and /dev/fuse. Who does what the status says ends healthy, with all data. */
import { FakeDisks, TestDrive } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { basename, dirname } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { commandTree } from "../../packages/cli/src/program.ts";
import { kindOf, reasonCodes } from "../../packages/server/src/admin/reasons.ts";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { featureFiles } from "./elsewhere-features.ts";
import { serverCodesElsewhere } from "./elsewhere-servers.ts";
import { Follower } from "./follower.ts";
import { clusterStories, diskStories, driveStories, settingStories, spaceStories } from "./stories.ts";

const beds = [
  { name: "lost drives", stories: driveStories, nodes: 1, drives: 1 },
  { name: "disks that warn", stories: diskStories, nodes: 1, drives: 3 },
  { name: "keys and settings", stories: settingStories, nodes: 1, drives: 3 },
  { name: "small drives", stories: spaceStories, nodes: 1, drives: 3 },
  { name: "lost servers", stories: clusterStories, nodes: 3, drives: 2 },
];

test("each trouble has a test that follows its advice", () => {
  const followed = beds.flatMap(({ stories }) => Object.values(stories).flatMap(({ troubles }) => troubles));
  followed.push(...Object.values(featureFiles).flat());
  const isTrouble = (code: string): boolean => kindOf(code)?.level !== "note";
  expect([...followed, ...serverCodesElsewhere()].filter(isTrouble).toSorted()).toEqual(reasonCodes.filter(isTrouble).toSorted());
});

test("each `next` of cfs is a command that exists, with its flags and arguments", async () => {
  const program = await commandTree();
  for (const line of new Set(reasonCodes.map((code) => kindOf(code)?.command ?? "").filter((one) => one.startsWith("cfs ")))) {
    const words = line.split(" ").slice(1);
    let command = program;
    while (command.commands.length > 0 && words.length > 0) {
      const word = words.shift();
      command = command.commands.find((one) => one.name() === word) ?? expect.unreachable(`${line} is no command`);
    }
    if (words.includes("--help")) continue;
    const { operands, unknown } = command.parseOptions(words);
    expect(unknown, line).toEqual([]);
    expect(operands.length, line).toBeGreaterThanOrEqual(command.registeredArguments.filter(({ required }) => required).length);
  }
});

test.skipIf(whySkipped("advice") !== null).each(beds)("$name", { timeout: 900_000 }, async ({ stories, nodes, drives }) => {
  using disks = new FakeDisks();
  const loops: TestDrive[] = [];
  vi.stubEnv("CFS_DISKS_ROOT", disks.root);
  onTestFinished(() => void vi.unstubAllEnvs());
  const prepare = async (node: TestNode): Promise<void> => {
    const { data, logPath, number } = node;
    if (nodes > 1) node.flags = ["--label", `rack=r${number % 3}`];
    vi.stubEnv("HOME", dirname(logPath));
    for (const [index, path] of data.entries()) {
      if (stories === diskStories) disks.add(path, { serial: `DISK${index}` });
      if (stories === spaceStories) loops.push(await TestDrive.make(dirname(path), basename(path), "loop", 256 << 20));
    }
    if (stories === diskStories) await disks.collect();
  };
  await Operator.with({ nodes, drives, prepare, serverFlags: ["--shards", "1"] }, async (operator) => {
    await operator.write("first", 8);
    if (drives > 1) await operator.settled();
    for (const [name, { troubles, run }] of Object.entries(stories)) {
      const follower = new Follower(operator);
      try {
        await run(follower, { disks, loops });
        await follower.endsHealthy();
      } catch (cause) {
        throw new Error(`${name}: ${String(cause)}`, { cause });
      }
      expect([...follower.read], name).toEqual(expect.arrayContaining([...troubles]));
    }
  });
});
