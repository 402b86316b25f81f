/**
 * Needs root, FUSE and Samba. What `pnpm sim --services` lacks: SMB, the wire formats of NFS and
 * S3, the kernel, the commands, zstd and the encrypted state, beside all other services.
 *
 * Seed 1 has every service on. CFS_LONG=1 adds seeds that leave some out.
 */
/* oxlint-disable vitest/no-standalone-expect -- the test calls the methods of `Visit` */
import { randomBytes } from "node:crypto";
import { chown, mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { S3Server } from "@cfs/object-store/testing";
import { freePort, programArguments } from "@cfs/testkit";
import { pairName, pairTable, services, SimRandom } from "@cfs/testkit/sim";
import { afterAll, expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import { S3Site } from "../s3/site.ts";
import { owner, whyNoSamba } from "../smb/site.ts";
import { directory, DoorSite } from "./doors.ts";
import type { Door } from "./doors.ts";

type Service = (typeof services)[number];

const why = whyNoSamba();
if (why !== null) console.warn(`skipped: ${why}`);
const seeds = process.env["CFS_LONG"] === "1" ? [1, 2, 3, 4, 5, 6, 7, 8] : [1];
const covered: string[][] = [];

afterAll(() => console.log(pairTable(services, covered)));

async function filesIn(path: string): Promise<Map<string, string>> {
  const names = (await readdir(path)).filter((name) => name !== "cache" && name !== ".cfs-s3");
  return new Map(await Promise.all(names.map(async (name) => [name, await readFile(join(path, name), "latin1")] as const)));
}

class Visit {
  /** The model: each file of the directory, with its text. */
  files = new Map<string, string>();
  readonly #site: DoorSite;
  readonly #doors: readonly Door[];
  readonly #random: SimRandom;
  #count = 0;

  constructor(site: DoorSite, doors: readonly Door[], random: SimRandom) {
    this.#site = site;
    this.#doors = doors;
    this.#random = random;
  }

  #newText(): string {
    return "".padEnd(this.#random.pick([20, 9_000, 300_000]), `text ${++this.#count},`);
  }

  async #write(door: Door, name = `f${this.#random.below(6)}`): Promise<string> {
    const text = this.#newText();
    await door.write(name, text);
    this.files.set(name, text);
    return name;
  }

  async #mustShow(name: string, path = name, doors = this.#doors): Promise<void> {
    for (const door of doors) expect((await door.read(path)) === this.files.get(name), `${path} through ${door.name}`).toBe(true);
  }

  /** Each door writes, and another one reads. */
  async work(): Promise<void> {
    for (const door of this.#random.shuffled(this.#doors)) {
      const name = await this.#write(door);
      await this.#mustShow(name, name, [this.#random.pick(this.#doors)]);
    }
    expect(await filesIn(this.#site.box)).toEqual(this.files);
  }

  /** Ends with a restore if `restores` is set. */
  async snapshots(restores: boolean): Promise<void> {
    const name = await this.#write(this.#random.pick(this.#doors));
    const old = new Map(this.files);
    await this.#site.admin(`snapshot create ${directory} --name old`);
    const browsers = this.#doors.filter((door) => door.name !== "S3");
    await this.#mustShow(name, `.snapshots/old/${name}`, browsers);
    for (const door of this.#doors.filter((one) => one.name === "S3"))
      await expect(door.read(`.snapshots/old/${name}`)).rejects.toThrow(/NoSuchKey/);
    for (const door of this.#doors) await this.#write(door, `after-${door.name}`);
    await this.#write(this.#random.pick(this.#doors), name);
    expect(await filesIn(join(this.#site.box, ".snapshots/old"))).toEqual(old);
    if (!restores) return;
    await this.#site.admin("snapshot restore old --yes");
    this.files = old;
    await this.#mustShow(name);
  }

  async clones(): Promise<void> {
    const name = await this.#write(this.#random.pick(this.#doors));
    await this.#site.cfs("clone", join(this.#site.box, name), join(this.#site.box, "clone"));
    this.files.set("clone", this.files.get(name) ?? "");
    await this.#write(this.#random.pick(this.#doors), name);
    await this.#mustShow("clone");
  }

  async trash(): Promise<void> {
    for (const door of this.#doors) {
      const name = await this.#write(door, `deleted-by-${door.name}`);
      await door.remove(name);
      await this.#site.cfs("trash", "restore", join(this.#site.box, name));
      await this.#mustShow(name, name, [door]);
    }
  }

  async quotas(): Promise<void> {
    await this.#site.admin(`quota set --path ${directory} --bytes 1K`);
    for (const door of this.#doors) {
      await expect(door.write("large", "x".repeat(500_000)), door.name).rejects.toThrow(/error -122|DQUOT|DISK_FULL|QuotaExceeded/);
      await rm(join(this.#site.box, "large"), { force: true });
    }
    await this.#site.admin(`quota set --path ${directory} --bytes 1G`);
  }

  async retention(): Promise<void> {
    await this.#write(this.#random.pick(this.#doors), "held");
    await this.#site.admin(`retention hold ${directory}/held`);
    const refusal = /EPERM|PERM|ACCES|CANNOT_DELETE|AccessDenied/;
    for (const door of this.#doors) {
      await expect(door.write("held", "changed"), door.name).rejects.toThrow(refusal);
      await expect(door.remove("held"), door.name).rejects.toThrow(refusal);
    }
    await this.#mustShow("held");
  }

  async caches(): Promise<void> {
    for (const door of this.#doors) await door.write(`cache/${door.name}`, this.#newText());
    expect(await readdir(join(this.#site.box, "cache"))).toHaveLength(this.#doors.length);
    await this.#site.admin(`cache set ${directory}/cache --ttl 1s`);
    await expect.poll(() => readdir(join(this.#site.box, "cache")), patiently).toEqual([]);
  }
}

async function startSite(stack: AsyncDisposableStack, on: ReadonlySet<Service>): Promise<DoorSite> {
  const site = stack.use(new DoorSite());
  if (on.has("encryption")) {
    await writeFile(join(site.base, "key"), randomBytes(32).toString("hex"), { mode: 0o600 });
    site.serverFlags.push("--drive-key-file", join(site.base, "key"));
  }
  if (on.has("tier")) {
    const store = stack.use(await S3Server.start());
    Object.assign(site.env, store.env);
    site.serverFlags.push("--s3", `s3://${store.bucket}/tier`, "--s3-endpoint", store.endpoint);
  }
  await site.open();
  for (const path of [site.box, join(site.box, "cache")]) await mkdir(path).then(() => chown(path, owner.uid, owner.uid));
  if (on.has("tier")) await site.must("setfattr", "-n", "user.cfs.tier", "-v", "s3", site.team);
  if (on.has("trash")) await site.admin(`trash set ${directory} --keep 1d`);
  if (on.has("dedupe")) await site.admin(`reduce set ${directory} --dedupe on --compress zstd --after 0`);
  if (on.has("caches")) await site.admin(`cache set ${directory}/cache --ttl 1d`);
  if (on.has("tenants")) await site.admin("tenant create team --path /team");
  return site;
}

/** Returns the copy of the directory, on a mount of the other site. */
async function startOtherSite(stack: AsyncDisposableStack, site: DoorSite): Promise<string> {
  const other = stack.use(new S3Site());
  await other.cluster();
  const { token } = await site.admin<{ token: string }>(`site token ${directory} --listen 127.0.0.1:${await freePort()}`);
  await other.admin(`site add /copy --token ${token}`);
  return join(await other.mount(), "copy");
}

test.skipIf(why !== null).each(seeds)("all doors agree beside the other services: seed %i", { timeout: 900_000 }, async (seed) => {
  const random = new SimRandom(seed);
  const on = new Set(services.filter((service) => seed === 1 || service === "SMB" || random.chance(0.6)));
  if (on.has("restores")) on.add("snapshots");
  await using stack = new AsyncDisposableStack();
  const site = await startSite(stack, on);
  const doors = await site.doors(on.has("tenants") ? "team" : null);
  const copy = on.has("sites") ? await startOtherSite(stack, site) : null;
  const used = doors.filter(({ name }) => name === "mount" || on.has(name));
  const visit = new Visit(site, used, random);
  const steps = (["snapshots", "clones", "trash", "quotas", "retention", "caches"] as const).filter((service) => on.has(service));
  for (const step of random.shuffled([...steps, "kill" as const])) {
    await visit.work();
    await (step === "kill" ? site.killServer() : visit[step](on.has("restores")));
  }
  await visit.work();
  // A file can be renamed between the listing and its read.
  if (copy !== null) await expect.poll(() => filesIn(copy).catch(String), patiently).toEqual(visit.files);
  const fsck = await site.run(process.execPath, ...programArguments(["fsck", "--server", site.address]));
  expect(fsck.code, fsck.stdout).toBe(0);
  covered.push([...on].flatMap((one) => [...on].map((other) => pairName(one, other))));
});
