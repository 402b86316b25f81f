/**
 * Needs root, /dev/fuse, /dev/net/tun and network namespaces. Two clusters with certificates, 100
 * ms apart on a path that loses packets: a cut, kills in the middle of a round, fail-over and back.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import type { SiteConflictListReply, SiteStatusReply } from "@cfs/api";
import { expect, test } from "vitest";
import { isSkipped, testTimeoutMs } from "../troubles/site.ts";
import type { Site } from "../troubles/site.ts";
import { admin, mustAdmin, share, statusOf, withTwoSites } from "./two-sites.ts";
import type { TwoSites } from "./two-sites.ts";

interface Scene extends TwoSites {
  /** The shared directory, in a mount of each site. */
  readonly here: string;
  readonly there: string;
}

const write = (path: string, content: string | Buffer): Promise<void> => writeFile(path, content, { flush: true });

async function untilEqual({ near, here, there }: Scene): Promise<void> {
  const differences = async (): Promise<string> => {
    const { stdout, stderr } = await near.run("rsync", ["-nicaHAX", "--delete", `${here}/`, there]);
    return stdout + stderr;
  };
  await expect.poll(differences, { timeout: 120_000, interval: 300 }).toBe("");
}

/** The limit keeps a round going until `trouble` has come. */
async function duringRound(scene: Scene, name: string, trouble: () => Promise<unknown>): Promise<void> {
  const { far, here } = scene;
  const { sites } = await mustAdmin<SiteStatusReply>(far, "site set --bandwidth 200K");
  await write(`${here}/${name}`, randomBytes(3 << 20));
  await far.until(
    "the round is under way",
    async () => ((await statusOf(far, "/data"))?.receivedBytes ?? 0) > (sites[0]?.receivedBytes ?? 0) + 50_000,
  );
  await trouble();
  await far.until("the site answers", async () => (await statusOf(far, "/data")) !== undefined);
  await mustAdmin(far, "site set --bandwidth none");
  await untilEqual(scene);
}

async function killReplicator(site: Site): Promise<void> {
  const { pid } = await admin<SiteStatusReply>(site, "site status");
  expect(pid).toBeGreaterThan(0);
  process.kill(pid, "SIGKILL");
}

async function failOverAndBack(scene: Scene): Promise<void> {
  const { near, far, here, there } = scene;
  await far.until("the round is complete", async () => (await statusOf(far, "/data"))?.state === "synced");
  await mustAdmin(far, "snapshot create / --name all");
  const planOf = async (path: string): Promise<string> => JSON.stringify(await admin(far, `snapshot restore all --dry-run --path ${path}`));
  expect(await planOf("/data/plan")).toContain("/data is a one-way copy");
  expect(await planOf("/")).toContain("undoes the restore there");
  await scene.cut();
  await write(`${here}/unsent`, "only the source has it");
  await write(`${here}/plan`, "of the source");
  const { sites } = await mustAdmin<SiteStatusReply>(far, "site promote");
  expect(await planOf("/data/plan")).toContain("also reaches the other site");
  await write(`${there}/plan`, "of the promoted copy");
  expect(await readFile(`${there}/.snapshots/${sites[0]?.snapshot}/plan`, "utf8")).toBe("first");
  await near.until("the cut is seen", async () => (await statusOf(near, "/data"))?.state === "disconnected");
  await scene.repair();
  await expect
    .poll(async () => (await statusOf(near, "/data"))?.problem, { timeout: 90_000 })
    .toContain("run here: cfs admin site promote");
  expect(await readFile(`${here}/plan`, "utf8")).toBe("of the source");

  await mustAdmin(near, "site promote");
  await untilEqual(scene);
  expect(await readFile(`${here}/plan`, "utf8")).toBe("of the promoted copy");
  expect(await readFile(`${there}/unsent`, "utf8")).toBe("only the source has it");
  await near.until("the sites are quiet", async () => (await statusOf(near, "/data"))?.state === "synced");
  const { conflicts } = await mustAdmin<SiteConflictListReply>(near, "site conflicts");
  expect(conflicts).toMatchObject([{ path: "/data/plan", winner: "theirs" }]);
  expect(await readFile(`${here}/..${conflicts[0]?.keptPath}`, "utf8")).toBe("of the source");
  await Promise.all([mustAdmin(far, "site set --role copy"), mustAdmin(near, "site set --role source")]);
  await write(`${here}/plan`, "one way again");
  await untilEqual(scene);
}

test.skipIf(isSkipped())("a copy follows through kills and cuts, takes over, and hands back", { timeout: testTimeoutMs }, () =>
  withTwoSites({ roundTripMs: 100, lostPerMillion: 2_000, megabitsPerSec: 200 }, async (sites) => {
    const { near, far } = sites;
    await Promise.all([near.growTo(3), far.growTo(3)]);
    const [one, other] = await Promise.all([near.mount(), far.mount()]);
    const scene = { ...sites, here: `${one.path}/data`, there: `${other.path}/data` };
    await mkdir(scene.here);
    await near.must(
      "sh",
      "-ec",
      `cd ${scene.here}; printf first >plan; mkdir d; seq 9999 >d/a; ln d/a b; ln -s b c; chown 7:8 b; setfacl -m u:9:r d`,
    );
    await share(sites, "/data", "--one-way");
    await untilEqual(scene);

    await duringRound(scene, "killed", async () => {
      await killReplicator(far);
      await near.serving.end("SIGKILL");
    });
    await duringRound(scene, "killed there", () => far.serving.end("SIGKILL"));
    await failOverAndBack(scene);
    expect(await readFile(`${scene.there}/plan`, "utf8")).toBe("one way again");
  }),
);
