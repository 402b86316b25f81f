/**
 * Tier, sites, trash, index and gateways beside shards without a majority. Needs root, FUSE and
 * Samba.
 */
import { randomBytes } from "node:crypto";
import { chown, mkdir, readFile, rename, rmdir, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { S3Server } from "@cfs/object-store/testing";
import type { NodeDetails } from "@cfs/server";
import { freePort, programArguments } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Service } from "../nfs/site.ts";
import { S3Site } from "../s3/site.ts";
import { owner, whyNoSamba } from "../smb/site.ts";
import { directory, DoorSite } from "./doors.ts";
import type { Door } from "./doors.ts";

const why = whyNoSamba();
if (why !== null) console.warn(`skipped: ${why}`);
const shardCount = 10;
/** The shards take turns with so many inode numbers. */
const stripe = 65_536;
const slowly = { timeout: 200_000, interval: 1_000 };
const coldText = randomBytes(100_000).toString("hex");
const stack = new AsyncDisposableStack();
const victims: { readonly server: Service; readonly restart: () => Promise<unknown> }[] = [];
let site: DoorSite;
let doors: Door[];
let nbd: Service;
/** The copy of the directory at the other site. */
let copy: string;
/** Reads in a dark shard, one through each door. */
let waiting: Promise<string>[];
let answeredCount = 0;

const details = async (): Promise<NodeDetails> => {
  // The exit code tells the health.
  const { stdout } = await site.run(process.execPath, ...programArguments(["admin", "status", "--json", "--server", site.address]));
  return (JSON.parse(stdout) as { details: NodeDetails }).details;
};
const found = async (name: string): Promise<string> => JSON.stringify(await site.admin(`find --name ${name}`));
const copied = (name: string): Promise<string> => readFile(join(copy, name), "latin1");

async function joinServers(): Promise<void> {
  for (let number = 2; number <= 7; number++) {
    const [port, home] = [await freePort(), [`HOME=${site.directory(`n${number}`)}`]];
    const { token } = await site.admin<{ token: string }>("token create --node");
    const flags = ["--data", site.directory(`n${number}/drive`), "--listen", `127.0.0.1:${port}`];
    const server = await site.start(["server", "join", "--token", token, ...flags], port, home);
    if (number >= 5) victims.push({ server, restart: () => site.start(["server", "start", ...flags], port, home) });
  }
}

/** The directory lies in the first shard, and has one in each shard. */
async function makeTree(): Promise<void> {
  const makeIn = async (shard: number, path: string): Promise<void> => {
    for (await mkdir(path); Math.floor((await stat(path)).ino / stripe) % shardCount !== shard; await mkdir(path)) await rmdir(path);
    await chown(path, owner.uid, owner.uid);
  };
  await rmdir(site.team);
  for (const path of [site.team, site.box]) await makeIn(0, path);
  for (let shard = 0; shard < shardCount; shard++) {
    await makeIn(shard, join(site.team, "new"));
    await writeFile(join(site.team, "new/file"), "far");
    await rename(join(site.team, "new"), join(site.box, `d${shard}`));
  }
  await writeFile(join(site.box, "cold"), coldText, { flush: true });
  await site.must("setfattr", "-n", "user.cfs.tier", "-v", "s3", join(site.box, "cold"));
}

async function startFeatures(): Promise<void> {
  const other = stack.use(new S3Site());
  await Promise.all([other.cluster(), site.admin(`trash set ${directory} --keep 1d`)]);
  const { token } = await site.admin<{ token: string }>(`site token ${directory} --listen 127.0.0.1:${await freePort()}`);
  await other.admin(`site add /copy --token ${token}`);
  copy = join(await other.mount(), "copy");
  doors = await site.doors(null);
  const port = await freePort();
  nbd = await site.start(["gateway", "nbd", "--server", site.address, "--listen", `${port}`, "--api", `${await freePort()}`], port);
}

describe.skipIf(why !== null)("while some shards are dark", { timeout: 400_000 }, () => {
  beforeAll(async () => {
    const store = stack.use(await S3Server.start());
    site = stack.use(new DoorSite());
    Object.assign(site.env, store.env);
    site.serverFlags.push("--shards", `${shardCount}`, "--s3", `s3://${store.bucket}/tier`, "--s3-endpoint", store.endpoint);
    await site.open();
    await makeTree();
    await startFeatures();
    await joinServers();
  }, 900_000);
  afterAll(() => stack.disposeAsync(), 120_000);

  test("the status names them", async () => {
    const replicaCount = async (): Promise<number> => (await details()).nodes.reduce((sum, { replicas }) => sum + replicas, 0);
    await expect.poll(replicaCount, slowly).toBe(5 * shardCount + 2);
    await expect.poll(async () => (await details()).tier?.bucketOnlyBytes, slowly).toBeGreaterThan(0);
    await expect.poll(() => found("cold"), slowly).toContain(`${directory}/cold`);
    await expect.poll(() => copied("d1/file"), slowly).toBe("far");
    await Promise.all(victims.map(({ server }) => server.stop("SIGKILL")));
    await expect.poll(async () => (await details()).dark?.servers.join(), slowly).toBe("5,6,7");
    const { dark, tier, epochs } = await details();
    expect(epochs).toBeUndefined();
    const named = `such as shard ${dark?.shards[0]}`;
    expect(tier?.warnings.join()).toContain(named);
    for (const line of ["tier flush", `snapshot create ${directory}`]) await expect(site.admin(line)).rejects.toThrow(named);
    // The client of SMB gives up after 20 s.
    const patient = doors.filter(({ name }) => name !== "SMB");
    waiting = patient.map((door) =>
      door
        .read(`d${dark?.shards[0]}/file`)
        .catch(String)
        .finally(() => answeredCount++),
    );
  });

  test("each door writes, and reads from the others and from the bucket", { timeout: 90_000 }, async () => {
    for (const [at, door] of doors.entries()) {
      await door.write(door.name, door.name);
      expect(await doors.at(at - 1)?.read(door.name)).toBe(door.name);
      expect((await door.read("cold")) === coldText, door.name).toBe(true);
    }
  });

  test("a new volume works", async () => {
    await site.cfs("volume", "create", "disk", "--size", "8M", "--server", site.address);
    const exportName = (await site.cfs("volume", "attach", "disk", "--server", site.address)).trim();
    const commands = ["write -P 7 0 1M", "flush", "read -P 7 0 1M"].flatMap((one) => ["-c", one]);
    expect(await site.must("qemu-io", "-f", "raw", ...commands, `nbd://127.0.0.1:${nbd.port}/${exportName}`)).not.toContain("failed");
  });

  test("the trash keeps what is deleted, and does not restore a part", { timeout: 60_000 }, async () => {
    await doors[0].write("later", "later").then(() => doors[0].remove("later"));
    await expect(site.cfs("trash", "restore", join(site.box, "later"))).rejects.toThrow(/shard \d/);
  });

  test("the index answers with what it knew, and the site says what it waits for", async () => {
    expect(await found("cold")).toContain(`${directory}/cold`);
    expect(await site.admin("site status").then(JSON.stringify, String)).toMatch(/shard \d lacks a majority/);
  });

  test("everything catches up when the servers are back", async () => {
    expect.soft(answeredCount).toBe(0);
    await Promise.all(victims.map(({ restart }) => restart()));
    expect.soft(await Promise.all(waiting)).toEqual(waiting.map(() => "far"));
    await expect.poll(async () => (await details()).dark, slowly).toBeUndefined();
    await site.cfs("trash", "restore", join(site.box, "later"));
    await site.admin("tier flush");
    await expect.poll(() => found("NFS"), slowly).toContain(`${directory}/NFS`);
    for (const name of ["later", ...doors.map((door) => door.name)]) await expect.poll(() => copied(name), slowly).toBe(name);
    await site.cfs("fsck", "--server", site.address);
  });
});
