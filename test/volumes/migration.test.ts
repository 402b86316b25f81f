/** The right to write passes between real gateways. Needs QEMU, and the history for 0.3.0. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Cable, Cluster, freePort } from "@cfs/testkit";
import { command, commandFlag, TestClient } from "@cfs/volumes/nbd/testing";
import { expect, test } from "vitest";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { whySkipped } from "../settings.ts";
import { patience, qemu, RingGuest } from "./ring-guest.ts";
import { MiB, Site } from "./site.ts";

const hasQemu = process.arch === "x64" && existsSync(qemu);
if (!hasQemu) console.warn(`live migration is not tested: it needs x86-64 and ${qemu}`);
const block = (value: number): Buffer => Buffer.alloc(8192, value);
const drive = (site: Site, name: string): string => `file=${site.uri(name)},format=raw`;
const incoming = ["-incoming", "defer"];

async function migrate(site: Site, client: string, name = "db"): Promise<string> {
  return String((await site.api("migrate", { name, client }))["exportName"]);
}

/** Returns the export name of a volume that boots the guest. */
async function ringVolume(site: Site): Promise<string> {
  await site.must("as", "-o", "ring.o", join(import.meta.dirname, "src/ring.s"));
  await site.must("objcopy", "-O", "binary", "-j", ".text", "ring.o", "ring");
  const name = await site.attached("db", MiB);
  await site.qemuIo(name, "write -s ring 0 512");
  return name;
}

async function hostOf(store: string[]): Promise<Site> {
  return Object.assign(await Site.open("memory"), { store });
}

test.skipIf(!hasQemu)(
  "a guest that writes survives a cancel, moves, and returns past a stopped gateway",
  { timeout: 400_000 },
  async () => {
    await using one = await Site.open("cluster");
    await using two = await hostOf(one.store);
    const httpPort = await freePort();
    const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
    await one.start();
    await two.start("--http", `127.0.0.1:${httpPort}`);
    const firstName = await ringVolume(one);
    await using first = await RingGuest.start(one, drive(one, firstName));
    await first.expectRunning();
    await expect(TestClient.open(two.port, firstName)).rejects.toThrow("open on another gateway");

    await using failed = await RingGuest.start(two, drive(two, await migrate(two, "two")), ...incoming);
    await first.beginMigration(failed, 4096);
    await first.expectMigration("active");
    await first.ask("migrate_cancel");
    await failed.ended;
    await expect.poll(() => one.log, patience).toContain("a migration was cancelled");
    await first.expectRunning();

    await using second = await RingGuest.start(two, drive(two, await one.volume("migrate", "db", "--to", "two")), ...incoming);
    expect(await one.volume("list")).toContain("vm (moving to two)");
    expect(await metrics()).toMatch(/^cfs_nbd_volume_role\{volume="hidden-\w+",role="target"\} 1$/m);
    await first.beginMigration(second);
    await first.expectMigration("completed");
    await first.ask("quit");
    expect(await one.volume("migrate", "db", "--to", "two", "--finish")).toBe("two has the right to write to volume db");
    await second.expectRunning();
    expect(await metrics()).toMatch(/role="writer"} 1.*cfs_nbd_hand_overs_total{result="done"} 1/s);
    expect(two.log).toContain("the right to write has passed to this gateway");

    await using third = await RingGuest.start(one, drive(one, await migrate(one, "one")), ...incoming, "-S");
    await second.beginMigration(third);
    await third.expectMigration("completed");
    two.gateway?.kill("SIGSTOP");
    await third.ask("cont");
    await one.volume("migrate", "db", "--to", "one", "--finish");
    await third.expectRunning();
    // The old guest now runs too, by mistake.
    await second.ask("cont");
    two.gateway?.kill("SIGCONT");
    await expect.poll(() => second.output, patience).toMatch(/[WE]/);
    await third.expectRunning();
    expect(await two.api("describe", { name: "db" })).toMatchObject({ writer: "one", migration: null, isWriterConnected: true });
  },
);

test.skipIf(!hasQemu)("a source that libvirt resumes beside its target keeps the disk", { timeout: 400_000 }, async () => {
  await using site = await Site.open("memory");
  await site.start();
  await using source = await RingGuest.start(site, drive(site, await ringVolume(site)));
  await using target = await RingGuest.start(site, drive(site, await migrate(site, "two")), ...incoming, "-S");
  await source.beginMigration(target);
  for (const guest of [source, target]) await guest.expectMigration("completed");
  // The source writes before the target has shown that it runs.
  await source.ask("cont");
  await source.expectRunning();
  await target.ask("cont");
  await expect.poll(() => target.output, patience).toMatch(/[WE]/);
  await source.expectRunning();
  // A target that reads first finds data of the source, and halts before a write ends the
  // migration.
  const migration = target.output.includes("E") ? null : { state: "open" };
  expect(await site.api("describe", { name: "db" })).toMatchObject({ writer: "vm", migration });
});

test.each(["SIGTERM", "SIGKILL"] as const)(
  "a source gets its disk back, with all writes, when its gateway restarts: %s",
  async (signal) => {
    await using site = await Site.open("file");
    await site.start();
    const name = await site.attached("db", MiB);
    await using source = await TestClient.open(site.port, name);
    await using _target = await TestClient.open(site.port, await migrate(site, "next"));
    expect(await source.request(command.write, 0, block(1))).toBe(0);
    await site.stop(signal);
    await site.start();
    {
      await using again = await TestClient.open(site.port, name);
      expect(await site.api("describe", { name: "db" })).toMatchObject({ writer: "vm", migration: null });
      expect(await again.request(command.write, 8192, block(2))).toBe(0);
      await site.stop("SIGKILL");
    }
    await site.start();
    await using last = await TestClient.open(site.port, name);
    expect([(await last.read(0, 1))[0], (await last.read(8192, 1))[0]]).toEqual([1, 2]);
  },
);

test("a source that is cut off loses no answered write, and lands no late one", async () => {
  await using cable = await Cable.open();
  await using cluster = await Cluster.start({ drives: 1, serverFlags: ["--advertise", cable.address] });
  cable.serverPort = cluster.port;
  await using one = await hostOf(["--server", cable.address]);
  await using two = await hostOf(["--server", cluster.address]);
  await one.start();
  await two.start();
  await using source = await TestClient.open(one.port, await one.attached("db", MiB));
  expect(await source.request(command.write, 0, Buffer.alloc(MiB, 1))).toBe(0);
  await using target = await TestClient.open(two.port, await migrate(two, "two"));
  // The second gateway has the old bytes in its cache.
  await two.qemuIo("db/ro", "read -P 1 0 1M");
  expect(await source.request(command.write, 0, block(2))).toBe(0);
  cable.cut();
  const late = source.request(command.write, 0, block(9));
  expect((await target.read(0, 8192))[0]).toBe(2);
  const first = target.request(command.write, 8192, block(3));
  await two.api("finish-migration", { name: "db", client: "two" });
  expect(await first).toBe(0);
  cable.repair();
  expect(await late).not.toBe(0);
  for (const site of [one, two]) await site.qemuIo("db/ro", "read -P 2 0 8k", "read -P 3 8k 8k", "read -P 1 16k 8k");
});

test.skipIf(whySkipped("the release") !== null)(
  "a gateway of 0.3.0 takes no part, and serves the result",
  { timeout: buildMs },
  async () => {
    await using site = await Site.open("cluster");
    await using old = await hostOf(site.store);
    old.release = await builtRelease("83892ea5");
    await site.start();
    await old.start();
    await using stays = await TestClient.open(old.port, await old.attached("stays", MiB));
    await expect(migrate(site, "new", "stays")).rejects.toThrow("it needs cfs 0.4.0");
    expect(await stays.request(command.write, 0, block(1), commandFlag.fua)).toBe(0);

    const sourceName = await site.attached("db", MiB);
    const begin = async (): Promise<TestClient> => {
      await using source = await TestClient.open(site.port, sourceName);
      await source.request(command.write, 0, block(1));
      const targetName = await migrate(site, "next");
      await expect(TestClient.open(old.port, targetName)).rejects.toThrow("never had it");
      return await TestClient.open(site.port, targetName);
    };
    {
      await using refused = await begin();
      await old.qemuIo(sourceName, "write -P 2 0 8k");
      expect(await refused.request(command.write, 0, block(9))).toBe(5);
      await using target = await begin();
      await old.api("snapshot", { name: "db", snapshot: "s" });
      await site.api("finish-migration", { name: "db", client: "next" });
      expect(await target.request(command.write, 0, block(3))).toBe(0);
      await expect(TestClient.open(old.port, sourceName)).rejects.toThrow("was detached");
      await expect(old.api("detach", { name: "db" })).rejects.toThrow("next is still connected");
    }
    await old.api("detach", { name: "db" });
    await old.qemuIo("db", "read -P 3 0 8k");
    await site.api("rollback", { name: "db", snapshot: "s" });
    await old.qemuIo("db", "read -P 1 0 8k", "write -P 4 0 8k");
    await site.qemuIo("db", "read -P 4 0 8k");
  },
);
