/** Needs root, /dev/fuse and libfaketime. The advice for the troubles of two sites, followed. */
// oxlint-disable vitest/no-standalone-expect -- each story runs inside a test
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { programArguments } from "@cfs/testkit";
import type { MovableClock, TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { Follower, patiently } from "./follower.ts";
import { giveClock, shortenLimits } from "./hurried-servers.ts";

interface Sites {
  /** He reads the status of the near site. */
  readonly follower: Follower;
  readonly near: Operator;
  readonly far: Operator;
  readonly farClock: MovableClock;
}

const fileOf = ({ mount }: Operator): string => join(mount.path, "shared/plan");
const write = (site: Operator, content: string): Promise<void> => writeFile(fileOf(site), content, { flush: true });

async function untilBothHave({ near, far }: Sites, content: string): Promise<void> {
  for (const site of [near, far]) await expect.poll(async () => (await readFile(fileOf(site), "utf8")) === content, patiently).toBe(true);
}

async function pair(sites: Sites): Promise<void> {
  const { near, far } = sites;
  const words = programArguments(["conduit", "--listen", "127.0.0.1:0", "--json"]);
  const conduit = spawn(process.execPath, words, { env: near.cluster.environment, stdio: ["ignore", "pipe", "inherit"] });
  const greeting = await once(conduit.stdout, "data", { signal: AbortSignal.timeout(patiently.timeout) });
  const { address } = JSON.parse(String(greeting)) as { address: string };
  await mkdir(join(near.mount.path, "shared"));
  await write(near, "first");
  const { token } = JSON.parse(await near.must(`admin site token /shared --conduit ${address} --json`)) as { token: string };
  await far.must(`admin site add /shared --token ${token}`);
  await untilBothHave(sites, "first");
}

async function raiseBandwidth(sites: Sites): Promise<void> {
  const { follower, near } = sites;
  const content = randomBytes(4 << 20).toString("base64");
  await near.must("admin site set /shared --bandwidth 64K");
  await write(near, content);
  const advice = await follower.advice("site-lag");
  expect(await follower.follow(advice)).toMatch(/64(\.0)? KiB\/s/);
  await follower.followAdvised(advice, "that has a limit", { PATH: "/shared", RATE: "100M" });
  await untilBothHave(sites, content);
}

async function startFarSite(sites: Sites): Promise<void> {
  const { follower, near, far } = sites;
  await far.node(1).end("SIGKILL");
  await write(near, "meanwhile");
  const advice = await follower.advice("site-stopped");
  expect(advice.head.advice).toContain("check that the other site runs");
  expect(await follower.follow(advice)).toContain("disconnected");
  await far.cluster.restart(far.node(1));
  await untilBothHave(sites, "meanwhile");
}

async function resolveConflict(sites: Sites): Promise<void> {
  const { follower, near, far } = sites;
  await near.must("admin site pause");
  await write(near, "earlier");
  await write(far, "later");
  await near.must("admin site resume");
  const advice = await follower.advice("site-conflicts");
  const list = await follower.follow(advice);
  await untilBothHave(sites, "later");
  expect(await readFile(near.mount.path + (/\/\.cfs-conflicts\/\S+/.exec(list)?.[0] ?? ""), "utf8")).toBe("earlier");
  await follower.followAdvised(advice, "keep one", { ID: /\b[0-9a-f]{12}\b/.exec(list)?.[0] ?? "" });
  await untilBothHave(sites, "earlier");
}

async function correctClock({ follower, near, far, farClock }: Sites): Promise<void> {
  farClock.setAhead(60);
  const { head } = await follower.advice("site-skew");
  // Its exit code also depends on the machine of the test.
  const findingsOf = async (site: Operator): Promise<string> => (await site.cfs(head.command.replace(/^cfs /, ""))).stdout;
  expect(await findingsOf(near)).not.toContain("ahead of this one");
  expect(await findingsOf(far)).toContain(`the clock of ${far.node(1).address} is`);
  farClock.setAhead(0);
}

test.skipIf(whySkipped("advice for sites") !== null)("lag, an outage, a conflict and a wrong clock", { timeout: 600_000 }, async () => {
  const [site, clocks] = [{ nodes: 1, drives: 2, serverFlags: ["--shards", "1"] }, [] as MovableClock[]];
  const prepareFar = (node: TestNode): void => {
    shortenLimits(node);
    clocks.push(giveClock(node));
  };
  await Operator.with({ ...site, prepare: shortenLimits }, (near) =>
    Operator.with({ ...site, prepare: prepareFar }, async (far) => {
      const sites = { follower: new Follower(near), near, far, farClock: clocks[0] as MovableClock };
      await near.write("own", 1);
      for (const story of [pair, raiseBandwidth, startFarSite, resolveConflict, correctClock]) {
        await story(sites);
        await Promise.all([near.settled(), far.settled()]);
      }
      await expect.poll(async () => (await near.cfs("admin site verify")).stdout, patiently).toContain("the sites are equal");
      await sites.follower.endsHealthy();
    }),
  );
});
