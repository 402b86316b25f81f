/** Each story causes a trouble in a healthy cluster, and does what the status says. */
// oxlint-disable vitest/no-standalone-expect -- advice.test.ts runs each story inside a test
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { problemsOf } from "@cfs/api";
import { seededRandom } from "@cfs/storage";
import { sourceArguments, TestDrive } from "@cfs/testkit";
import type { FakeDisks, TestNode } from "@cfs/testkit";
import { expect } from "vitest";
import type { ReasonCode } from "../../packages/server/src/admin/reasons.ts";
import { flipDrive } from "../drives/bit-flips.ts";
import { patiently } from "./follower.ts";
import type { Advice, Follower } from "./follower.ts";

export interface Hardware {
  readonly disks: FakeDisks;
  /** The drives of the first server, if they are small file systems. */
  readonly loops: readonly TestDrive[];
}

export interface Story {
  /** It must read the advice for each of them. */
  readonly troubles: readonly ReasonCode[];
  readonly run: (follower: Follower, hardware: Hardware) => Promise<void>;
}

const story = (troubles: readonly ReasonCode[], run: Story["run"]): Story => ({ troubles, run });
const pathsOf = async ({ operator }: Follower): Promise<string[]> => (await operator.status()).drives.map(({ path }) => path);

async function newDisk(follower: Follower, { disks }: Hardware, serial: string): Promise<string> {
  const path = await follower.newDirectory();
  disks.add(path, { serial });
  await disks.collect();
  return path;
}

/** These begin with one server and one drive, and go on with three drives. */
export const driveStories: Readonly<Record<string, Story>> = {
  "a second drive is added": story(["no-redundancy"], async (follower) => {
    await follower.follow(await follower.advice("no-redundancy"), { DIR: await follower.newDirectory() });
    await follower.operator.must(`admin drive add ${await follower.newDirectory()}`);
    await follower.operator.settled(({ reencode }) => reencode.waiting === 0);
    await follower.operator.write("on-three", 8);
  }),
  "drives leave the disk that they share": story(["disk-shared"], async (follower) => {
    for (const count of [3, 2]) {
      const advice = await follower.advice("disk-shared");
      expect(advice.screen).toMatch(new RegExp(`${count} drives share a disk, so its failure can lose files[^]*may fail now +1 drive\n`));
      const { path } = await TestDrive.make(follower.operator.cluster.base, `own${count}`, "tmpfs", 1 << 30);
      await follower.follow(advice, { NEWDIR: path });
    }
    expect((await follower.operator.settled()).text).not.toContain("share a disk");
    // The other stories move directories away, which a mount point does not allow.
    for (const path of (await pathsOf(follower)).filter((one) => one.includes("/own")))
      await follower.operator.must(`admin drive replace ${path} ${await follower.newDirectory()}`);
  }),
  "a lost drive is replaced": story(["drive-lost", "data-degraded", "no-place"], async (follower) => {
    await follower.unmount((await pathsOf(follower))[0] ?? "");
    await follower.follow(await follower.advice("drive-lost", "data-degraded", "no-place"), { NEWDIR: await follower.newDirectory() });
  }),
  "of two lost drives, one comes back before the other is replaced": story(["data-unreadable"], async (follower) => {
    await follower.operator.write("latest", 8);
    await follower.operator.settled();
    const mounts = new Map<string, () => Promise<void>>();
    for (const path of (await pathsOf(follower)).slice(1)) mounts.set(path, await follower.unmount(path));
    const advice = await follower.advice("data-unreadable", "no-redundancy");
    expect(advice.screen).toMatch(/keep this disk[^]*cannot be read/);
    expect(advice.screen).not.toMatch(/replace|holds all data|drive add/);
    const place = /mount it at (\S+) again/.exec(advice.screen)?.[1] ?? "";
    expect(await follower.follow(advice)).toContain(place);
    await mounts.get(place)?.();
    await follower.operator.until(/if it is lost, replace it/);
    await follower.follow(await follower.advice("drive-lost"), { NEWDIR: await follower.newDirectory() });
  }),
  "a suspect drive is replaced": story(["drive-suspect"], async (follower) => {
    for (let count = 0; count < 20; count++) await follower.operator.write(`many${count}`, 2);
    await follower.operator.settled();
    const isData = (name: string): boolean => name.endsWith(".cfs") && name.startsWith("segments");
    await flipDrive((await pathsOf(follower))[0] ?? "", isData, 200, seededRandom(1));
    await follower.operator.must("admin scrub");
    await follower.follow(await follower.advice("drive-suspect"), { NEWDIR: await follower.newDirectory() });
  }),
};

/** One server with three drives. */
export const diskStories: Readonly<Record<string, Story>> = {
  "a hot disk is cooled": story(["drive-hot"], async (follower, { disks }) => {
    const table = [{ id: 194, name: "Temperature_Celsius", when_failed: "now", flags: { prefailure: false } }];
    disks.answer("DISK0", { device: { protocol: "ATA" }, ata_smart_attributes: { table } });
    await disks.collect();
    expect(await follower.follow(await follower.advice("drive-hot"))).toMatch(/DISK0 .*hot/);
    disks.answer("DISK0", {});
    await disks.collect();
  }),
  "a failing disk is replaced": story(["drive-failing"], async (follower, hardware) => {
    const path = await newDisk(follower, hardware, "HEIR");
    await hardware.disks.announceFailure("DISK1");
    await follower.follow(await follower.advice("drive-failing"), { NEWDIR: path });
    expect(await follower.follow(await follower.advice("drive-retired"))).toContain("DISK1");
    hardware.disks.pull("DISK1");
  }),
  "a stopped collector is switched off": story(["disks-unwatched"], async (follower) => {
    const [{ cluster }, node, paths] = [follower.operator, follower.operator.node(1), await pathsOf(follower)];
    await node.end("SIGTERM");
    // As the server leaves it after an hour without a run.
    for (const file of paths.map((path) => join(path, "disks.json")))
      await writeFile(file, (await readFile(file, "utf8")).replace('"host":', '"collector":"stopped","host":'));
    await cluster.restart(node);
    const { screen } = await follower.advice("disks-unwatched");
    await cluster.cfsMust(/run as root: cfs (.*)/.exec(screen)?.[1]?.split(" ") ?? []);
  }),
};

async function homeOf({ operator }: Follower): Promise<string> {
  const { clusterId } = JSON.parse((await operator.cfs("admin status --json")).stdout) as { clusterId: string };
  return join(operator.cluster.base, ".cfs", clusterId);
}

/** One server with three drives. */
export const settingStories: Readonly<Record<string, Story>> = {
  "a lost secret is put back, and then its keys are replaced": story(["key-locked"], async (follower) => {
    const { operator } = follower;
    const [FILE, home] = [join(operator.cluster.base, "holiday.key"), await homeOf(follower)];
    await operator.must(`admin kms create holiday --key-file ${FILE}`);
    await operator.must("admin key create --user 1000");
    await rename(home, `${home}.lost`);
    const { screen } = await follower.advice("key-locked");
    expect(screen).toMatch(/the access key CFS[^]*the key holiday, so its S3 objects cannot be read/);
    await rename(`${home}.lost`, join(operator.cluster.base, /old ~\/(\S+)\/authority\.secret/.exec(screen)?.[1] ?? ""));
    await operator.settled();
    await rm(home, { recursive: true });
    await follower.follow(await follower.advice("key-locked"));
    await operator.until(({ text }) => !text.includes("access key"));
    await follower.follow(await follower.advice("key-locked"), { FILE });
    expect(await operator.must("admin kms list")).toMatch(/holiday +- +enabled/);
  }),
  "a target of notices is repaired": story(["notice-fails"], async (follower) => {
    let statusCode = 200;
    await using receiver = createServer((_request, reply) => void reply.writeHead(statusCode).end()).listen(0, "127.0.0.1");
    await once(receiver, "listening");
    await follower.operator.must(`admin notify add ops --webhook http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`);
    statusCode = 404;
    await follower.operator.cfs("admin notify test ops");
    const advice = await follower.advice("notice-fails");
    statusCode = 200;
    await follower.follow(advice);
    await follower.operator.settled();
    await follower.operator.must("admin notify remove ops");
  }),
  "a setting is changed to what the drives allow": story(["setting-unmet"], async (follower) => {
    const { operator } = follower;
    await operator.must("policy set /first redundancy=2+1");
    await operator.must(`admin drive remove --force ${(await pathsOf(follower)).at(-1)}`);
    expect(await follower.follow(await follower.advice("setting-unmet"))).toContain("/first");
    await operator.must(`admin drive add ${await follower.newDirectory()}`);
  }),
  "a discard ends when its hold is released": story(["discard-waits"], async (follower) => {
    const { operator } = follower;
    await mkdir(join(operator.mount.path, "old"));
    await writeFile(join(operator.mount.path, "old/held"), "x", { flush: true });
    await operator.must("admin retention hold /old/held");
    await operator.must("admin discard /old --yes");
    const advice = await follower.advice("discard-waits");
    expect(await follower.follow(advice)).toContain("discarder");
    await operator.must(`admin retention release ${/\/\.cfs-draft\S*?(?= still)/.exec(advice.screen)?.[0]}/held`);
    await expect.poll(async () => (await operator.status()).health.level, patiently).toBe("ok");
  }),
  "a worker is started after its defect": story(["worker-stopped"], async (follower) => {
    const [{ operator }, node] = [follower, follower.operator.node(1)];
    const [{ program }, switchPath] = [node, join(operator.cluster.base, "defect")];
    await node.end("SIGTERM");
    await writeFile(switchPath, "packer");
    node.program = [`--import=${new URL("../cluster/planted-defects.ts", import.meta.url).href}`, ...sourceArguments([])];
    await node.start(["start"], { ...operator.cluster.environment, CFS_DEFECT: switchPath });
    const writing = operator.write("beside-the-defect", 0);
    await expect.poll(() => node.isRunning, patiently).toBe(false);
    node.program = program;
    await Promise.all([operator.cluster.restart(node), writing]);
    const list = await follower.follow(await follower.advice("worker-stopped"));
    await operator.must(/cfs (admin workers --start \w+)/.exec(list)?.[1] ?? expect.unreachable(list));
  }),
};

/** Until the file system refuses. */
async function fill(path: string, blockBytes: number = 4 << 20): Promise<void> {
  const block = randomBytes(blockBytes);
  await expect(async () => {
    for (;;) await writeFile(path, block, { flag: "a", flush: true });
  }).rejects.toThrow("ENOSPC");
}

/** One server with three small drives. */
export const spaceStories: Readonly<Record<string, Story>> = {
  "frozen drives are thawed": story(["drives-silent"], async (follower, { loops }) => {
    await Promise.all(loops.map((drive) => drive.freeze()));
    try {
      expect((await follower.advice("drives-silent")).screen).toContain("a frozen file system");
    } finally {
      await Promise.all(loops.map((drive) => drive.thaw()));
    }
  }),
  "the files of another program are removed": story(["reserve-used"], async (follower, { loops }) => {
    const other = join(loops[0]?.path ?? "", "other");
    await fill(other);
    expect((await follower.advice("reserve-used")).screen).toContain("remove files of other programs");
    await rm(other);
  }),
  "full drives get more drives beside them": story(["space-low", "space-full"], async (follower) => {
    const { operator } = follower;
    const filler = join(operator.mount.path, "filler");
    const grow = async (): Promise<string[]> => {
      await writeFile(filler, randomBytes(16 << 20), { flag: "a", flush: true });
      await operator.status();
      return (await follower.reasons()).map(({ code }) => code);
    };
    await expect.poll(grow, { ...patiently, interval: 1 }).toContain("space-low");
    await follower.advice("space-low");
    await fill(filler);
    let count = 0;
    const topUp = async (): Promise<string> => {
      await fill(join(operator.mount.path, `rest${count++}`), 64 << 10);
      return (await operator.status()).text;
    };
    await expect.poll(topUp, { ...patiently, timeout: 30_000 }).toContain("writes return ENOSPC");
    await follower.advice("space-full");
    // One new drive may not be enough for a stripe, and the troubles change while data moves.
    const step = async (): Promise<string[]> => {
      const heads = problemsOf(await follower.reasons()).flatMap(({ level, head }) => (level === "note" ? [] : head));
      for (const head of heads.slice(0, 1)) {
        const drive = head.command.endsWith("DIR")
          ? await TestDrive.make(operator.cluster.base, `more${count++}`, "tmpfs", 512 << 20)
          : null;
        await follower.follow({ head }, { DIR: drive?.path ?? "" });
      }
      return heads.map(({ text }) => text);
    };
    await expect.poll(step, patiently).toEqual([]);
    expect((await pathsOf(follower)).length).toBeLessThanOrEqual(6);
    await operator.write("afterwards", 8);
  }),
};

const kill = (nodes: readonly TestNode[]): Promise<unknown> => Promise.all(nodes.map((node) => node.end("SIGKILL")));

/** Starts those that `next` shows as down. */
export async function startDown(follower: Follower, advice: Advice): Promise<void> {
  const { operator } = follower;
  const numbers = [...(await follower.follow(advice)).matchAll(/^ *(\d+) +down/gm)].map(([, number]) => Number(number));
  expect(numbers).not.toEqual([]);
  await Promise.all(numbers.map((number) => operator.cluster.restart(operator.node(number))));
}

/** Three servers with two drives each, in three racks. Those that join follow in turn. */
export const clusterStories: Readonly<Record<string, Story>> = {
  "a server is started again": story(["server-down", "no-spare-server", "data-at-risk"], async (follower) => {
    await kill([follower.operator.node(1)]);
    await startDown(follower, await follower.advice("server-down", "no-spare-server", "data-at-risk"));
  }),
  "a majority is started again": story(["no-majority"], async (follower) => {
    await kill([1, 2].map((number) => follower.operator.node(number)));
    await expect.poll(async () => (await follower.reasons()).filter(({ code }) => code === "server-down").length, patiently).toBe(2);
    const advice = await follower.advice("no-majority");
    expect(advice.screen).not.toMatch(/node remove|replace/);
    await startDown(follower, advice);
  }),
  "a server that files need is not given up": story([], async (follower) => {
    const { operator } = follower;
    await kill([operator.node(1)]);
    await follower.unmount(operator.node(2).data[1] ?? "");
    const advice = await follower.advice("data-unreadable", "drive-lost");
    expect(advice.screen).toContain("keep its disks");
    expect(advice.screen).not.toMatch(/node remove|replace/);
    await startDown(follower, advice);
    await operator.until(/if it is lost, replace it/);
    await follower.follow(await follower.advice("drive-lost"), { NEWDIR: await follower.newDirectory() });
  }),
  "a server that has lost its drives is given up": story([], async (follower) => {
    const { operator } = follower;
    await kill([operator.node(1)]);
    await operator.cluster.join(operator.node(3));
    await operator.until(/give it up/);
    const { screen } = await follower.advice("server-down");
    await operator.must(/give it up: cfs ([^;]*)/.exec(screen)?.[1] ?? "");
  }),
  "a rack is started again": story(["domain-down"], async (follower) => {
    const { operator } = follower;
    const fifth = await operator.cluster.join(operator.node(3));
    await operator.settled(({ protection }) => protection.domains > 0);
    await kill([operator.node(2), fifth]);
    await startDown(follower, await follower.advice("domain-down"));
  }),
};
