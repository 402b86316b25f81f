/** Needs root, /dev/fuse, lsof and libfaketime. The advice for features, followed. */
// oxlint-disable vitest/no-standalone-expect -- each story runs inside a test
import { randomBytes } from "node:crypto";
import { mkdir, open, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { programArguments, run } from "@cfs/testkit";
import type { MovableClock, TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { withTierBed } from "../tier/tier-bed.ts";
import { featureFiles } from "./elsewhere-features.ts";
import { Follower, patiently } from "./follower.ts";
import { giveClock, shortenLimits } from "./hurried-servers.ts";

const isSkipped = whySkipped("advice for features") !== null;
const commandLimit = { timeoutMs: 90_000 };

test("each file that is listed for a trouble reads its advice", async () => {
  for (const [file, codes] of Object.entries(featureFiles)) {
    const source = await readFile(new URL(file, import.meta.url), "utf8");
    for (const code of codes) expect(source, file).toContain(`follower.advice("${code}"`);
  }
});

async function closeOverdueFile(follower: Follower): Promise<void> {
  const { operator } = follower;
  await mkdir(join(operator.mount.path, "records"));
  await operator.must("policy set /records retention=1h retention.after=1s");
  await using file = await open(join(operator.mount.path, "records/log"), "w");
  await file.writeFile("entry", { flush: true });
  const named = async (): Promise<string> => (await follower.advice("lock-overdue")).head.text;
  await expect.poll(named, { timeout: 60_000 }).toContain("the file /records/log has been due");
  const advice = await follower.advice("lock-overdue");
  expect(advice.head.advice).toContain("lsof with that file");
  expect(await follower.follow(advice)).toContain("/records");
  // With -p, lsof leaves the files of other tests alone, whose mounts may hang.
  const words = ["-t", "-a", "-p", String(process.pid), join(operator.mount.path, "records/log")];
  expect((await run("lsof", words, commandLimit)).stdout).toBe(`${process.pid}\n`);
  await file.close();
  await operator.settled();
  await expect(rm(join(operator.mount.path, "records/log"))).rejects.toThrow("EPERM");
}

async function enlargeCache(follower: Follower): Promise<void> {
  const { operator } = follower;
  const [path, bytes] = [join(operator.mount.path, "cache/used"), randomBytes(3 << 20)];
  await mkdir(join(operator.mount.path, "cache"));
  await operator.must("policy set /cache cache.size=1M");
  await using file = await open(path, "w");
  await file.writeFile(bytes, { flush: true });
  const advice = await follower.advice("cache-too-large");
  expect(await follower.follow(advice)).toContain("/cache");
  await follower.followAdvised(advice, "raise the size", { PATH: "/cache", SIZE: "10M" });
  await operator.settled();
  expect((await readFile(path)).equals(bytes)).toBe(true);
}

async function limitNeighbour(follower: Follower): Promise<void> {
  const { operator } = follower;
  const noisy = await follower.newDirectory();
  const mount = [process.execPath, ...programArguments(["mount", "--server", operator.node(1).address, noisy])];
  const options = { ...commandLimit, env: operator.cluster.environment };
  expect(await run("unshare", ["-u", "sh", "-c", 'hostname noisy && exec "$@"', "-", ...mount], options)).toMatchObject({ code: 0 });
  await operator.must(`admin rate set ${hostname()} --latency 1ms`);
  const stop = new AbortController();
  const work = async (path: string, bytes: Buffer): Promise<void> => {
    while (!stop.signal.aborted) await writeFile(path, bytes, { flush: true });
  };
  const working = Promise.all([
    work(join(noisy, "noise"), randomBytes(1 << 20)),
    work(join(operator.mount.path, "db"), randomBytes(200_000)),
  ]);
  try {
    const advice = await follower.advice("latency-missed");
    expect(await follower.follow(advice)).toContain(`noisy:${noisy}`);
    await follower.followAdvised(advice, "limit it", { MACHINE: "noisy", RATE: "1M" });
    // No machine of a test keeps 1 ms, so the second half of the advice is needed too.
    expect(advice.screen).toMatch(/raise\s+the\s+target\s+with\s+--latency/);
    await operator.must(`admin rate set ${hostname()} --latency 60s`);
    await operator.until(({ health }) => health.level === "ok");
  } finally {
    stop.abort();
    await working;
  }
  await operator.cluster.cfsMust(["umount", noisy]);
}

async function mendSchedules(follower: Follower, clock: MovableClock): Promise<void> {
  const { operator } = follower;
  const [names, snapshots] = [["wanted", "unwanted"], (): Promise<string> => operator.must("admin snapshot list")];
  for (const name of names) {
    await operator.write(name, 0);
    await operator.must(`policy set /${name} snapshots.every=5m snapshots.keep=9`);
    await expect.poll(snapshots, patiently).toContain(`auto-${name}-`);
  }
  for (const name of names) await rm(join(operator.mount.path, name), { recursive: true });
  clock.setAhead(300);
  await operator.until(({ text }) => names.every((name) => text.includes(`of /${name} fails`)));
  const advice = await follower.advice("schedule");
  expect(await follower.follow(advice)).toContain("/unwanted");
  await follower.followAdvised(advice, "remove the schedule", { PATH: "/unwanted" });
  // Both are restored, because the advice says that the snapshots stay.
  for (const name of names)
    await operator.must(`admin snapshot restore ${new RegExp(`auto-${name}-\\S+`).exec(await snapshots())?.[0]} --yes`);
}

async function moveToNewCluster(follower: Follower): Promise<void> {
  const { operator } = follower;
  for (let count = 0; !(await operator.status()).text.includes("numbers are used"); count++)
    await operator.must(`admin snapshot create /first --name s${count}`);
  const { head } = await follower.advice("numbers-low");
  await Operator.with({ nodes: 1, drives: 3, serverFlags: ["--shards", "1"] }, async (heir) => {
    const places: Record<string, string> = { OLDMOUNT: operator.mount.path, NEWMOUNT: heir.mount.path };
    await heir.cluster.cfsMust(
      head.command
        .split(" ")
        .map((word) => places[word] ?? word)
        .slice(1),
    );
    await heir.settled();
    const { path } = await heir.cluster.mount("cold");
    expect(await readdir(path)).toContain("first");
    expect(await run("diff", ["-r", operator.mount.path, path], commandLimit)).toMatchObject({ code: 0, stdout: "" });
  });
}

test.skipIf(isSkipped)("locks, caches, latency targets, schedules and numbers", { timeout: 600_000 }, async () => {
  const clocks: MovableClock[] = [];
  const prepare = (node: TestNode): void => {
    shortenLimits(node);
    clocks.push(giveClock(node));
  };
  await Operator.with({ nodes: 1, drives: 3, prepare, serverFlags: ["--shards", "1"] }, async (operator) => {
    const follower = new Follower(operator);
    await operator.write("first", 4);
    for (const story of [closeOverdueFile, enlargeCache, limitNeighbour, mendSchedules]) {
      await story(follower, clocks[0] as MovableClock);
      await follower.endsHealthy();
    }
    await moveToNewCluster(follower);
    expect([...follower.read]).toEqual(["lock-overdue", "cache-too-large", "latency-missed", "schedule", "numbers-low"]);
  });
});

test.skipIf(isSkipped)("a paused tier is resumed, and its store is repaired", { timeout: 400_000 }, () =>
  withTierBed({ shards: 1 }, async (bed) => {
    const operator = Operator.of(bed.cluster);
    const follower = new Follower(operator);
    await bed.setTier();
    await bed.must("admin", "tier", "pause");
    await operator.write("paused", 2);
    await follower.follow(await follower.advice("tier"));
    await operator.settled();

    bed.proxy.faultOf = () => "reset";
    await operator.write("cut-off", 2);
    const advice = await follower.advice("tier");
    expect(advice.head.text).toContain("does not work");
    expect(await follower.follow(advice)).toContain(bed.proxy.endpoint);
    bed.proxy.heal();
    await bed.until(({ lagMs, atRiskBytes }) => lagMs + atRiskBytes === 0);
    await follower.endsHealthy();
  }),
);
