/** Traces of real processes, as a collector gets them. Needs root, /dev/fuse and a loop device. */
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, readFile, rename, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { freePort, run, TestDrive, testbedVariable, whyNoDrives, withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { makeInFirstShard } from "../cluster/first-shard.ts";
import { RawClient } from "../nfs/raw-client.ts";
import { Site as NfsSite } from "../nfs/site.ts";
import { builtRelease } from "../releases/built-release.ts";
import { whySkipped } from "../settings.ts";
import { patiently, withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";
import { Site as VolumeSite } from "../volumes/site.ts";
import { Collector } from "./collector.ts";
import type { Span } from "./collector.ts";

const noDrives = await whyNoDrives("loop");
if (noDrives !== null) console.warn(`traces of a slow drive are not tested: ${noDrives}`);
const MiB = 1 << 20;
const timeout = 240_000;

/** Every process that starts from now on traces all calls. */
function traceInto({ url }: Collector): void {
  vi.stubEnv("OTEL_EXPORTER_OTLP_ENDPOINT", url);
  vi.stubEnv("OTEL_TRACES_SAMPLER", "always_on");
  onTestFinished(() => void vi.unstubAllEnvs());
}

/** Waits for a path with this text, and returns its last span. */
async function received(collector: Collector, text: string): Promise<Span> {
  await expect.poll(() => collector.texts, { timeout: 30_000, interval: 200 }).toContain(text);
  return collector.paths(text)[0]?.at(-1) as Span;
}

/** A new mount may take the way through the leader, and Raft may pass a slow follower over. */
async function repeatUntil(collector: Collector, text: string, action: () => Promise<unknown>): Promise<void> {
  await expect.poll(() => action().then(() => collector.texts), { timeout: 60_000, interval: 1_200 }).toContain(text);
}

/** As the manual says: the drive whose spans have taken most time. */
function slowestDrive(spans: readonly Span[]): string | undefined {
  const onDrives = spans.filter(({ attributes }) => "cfs.drive" in attributes);
  const byDrive = Map.groupBy(onDrives, ({ attributes }) => `${attributes["cfs.node"]} ${attributes["cfs.drive"]}`);
  const totals = [...byDrive].map(([drive, own]) => ({ drive, ms: own.reduce((sum, { durationMs }) => sum + durationMs, 0) }));
  return totals.toSorted((one, other) => other.ms - one.ms)[0]?.drive;
}

const commit = (call: string, command = call): string => `mount: ${call} > session ${command} > server: session ${command} > raft commit`;
const leaderRead = "mount: read > session read > server: session read";
const directRead = "mount: read > direct read > server: direct read > drive read";
const directWrite =
  "mount: write > session write > session store > server: session store > remote storePushed > server: remote storePushed > drive write";

async function expectChanges(bed: TierBed, collector: Collector): Promise<void> {
  await makeInFirstShard(bed.mnt, "secret-name");
  await bed.write("secret-name", randomBytes(20_000));
  await rename(join(bed.mnt, "secret-name"), join(bed.mnt, "secret-other"));
  bed.files.clear();
  await repeatUntil(collector, directWrite, () => bed.write("large", randomBytes(4 * MiB)));
  await received(collector, "mount: write > sync");
  const own = await received(collector, `${commit("write")} > journal write`);
  expect(bed.cluster.nodes[Number(own.attributes["cfs.node"]) - 1]?.data).toContain(own.attributes["cfs.drive"]);
  expect(Math.abs(own.beginMs - Date.now())).toBeLessThan(timeout);
  await received(collector, `${commit("write")} > server: raft append > journal write`);
  await received(collector, `${commit("rename")} > server: raft append > journal write`);
  expect((await received(collector, commit("rename"))).attributes).toMatchObject({ "cfs.shard": 0 });
  const crossing = "mount: makeNode > session makeNode > server: session makeNode > shards run > server: shards run > raft commit";
  await repeatUntil(collector, crossing, () => mkdtemp(join(bed.mnt, "secret-")));
}

async function expectColdReads(bed: TierBed, collector: Collector): Promise<void> {
  await mkdir(join(bed.mnt, "cold"));
  await bed.setPolicy("cold", "s3");
  await bed.write("cold/file", randomBytes(MiB));
  await bed.setTier();
  await bed.until(({ bucketOnlyBytes }) => bucketOnlyBytes >= MiB);
  await bed.remount();
  expect(await bed.unreadable()).toEqual([]);
  expect((await received(collector, `${leaderRead} > s3 get`)).attributes).toMatchObject({ "cfs.bucket": "bucket" });
  expect((await received(collector, directRead)).attributes["cfs.bytes"]).toBeGreaterThan(0);
  const fetch = await received(collector, "mount: getAttributes > session inode > server: session inode");
  expect(fetch.attributes).toMatchObject({ "cfs.shard": 0, "cfs.inode": 1 });
  await bed.must("admin", "snapshot", "create", "/", "--name", "then");
  await readFile(join(bed.mnt, ".snapshots/then/large"));
  await received(collector, "mount: read > session view > server: session view");
}

describe.skipIf(whySkipped("traces") !== null)("traces", { timeout }, () => {
  test.skipIf(noDrives !== null)("lead from a mount to drives and bucket, and show a slow drive", async () => {
    using collector = await Collector.start();
    traceInto(collector);
    // Each new directory lies in another shard than its parent.
    vi.stubEnv("CFS_TEST_SHARDS", "3");
    const drives: TestDrive[] = [];
    const prepareNode = async ({ data }: TestNode): Promise<void> => {
      for (const path of data)
        drives.push(await TestDrive.make(dirname(path), basename(path), drives.length === 5 ? "loop" : "tmpfs", 1024 * MiB));
    };
    await withTierBed({ nodes: 3, drives: 2, shards: 3, driveMiB: null, prepareNode }, async (bed) => {
      await expectChanges(bed, collector);
      await expectColdReads(bed, collector);

      const [slow, frozenMs] = [drives[5] as TestDrive, Date.now()];
      const since = (): Span[] => collector.spans.filter(({ beginMs }) => beginMs > frozenMs);
      await slow.freeze();
      await bed.write("while-slow", randomBytes(4 * MiB));
      await vi.waitUntil(() => since().some(({ name }) => name === "sync"), patiently);
      const thawedMs = Date.now();
      await slow.thaw();
      const hasWaited = ({ beginMs, durationMs }: Span): boolean => beginMs < thawedMs && beginMs + durationMs >= thawedMs;
      await expect
        .poll(() =>
          since()
            .filter(hasWaited)
            .map(({ attributes }) => attributes["cfs.drive"]),
        )
        .toContain(slow.path);
      await expect.poll(() => slowestDrive(since())).toBe(`3 ${slow.path}`);
      expect(Buffer.concat(collector.bodies).includes("secret")).toBe(false);
    });
  });

  test("begin in gateways too, and a stop sends the last spans", async () => {
    using collector = await Collector.start();
    await using nfs = new NfsSite();
    await using volumes = await VolumeSite.open("memory");
    const [server, config] = [`127.0.0.1:${await freePort()}`, join(nfs.base, "server.yaml")];
    await writeFile(config, JSON.stringify({ data: nfs.directory("drive"), listen: server, shards: 1, traceEndpoint: collector.url }));
    await nfs.start(["server", "start", "--config", config], 0);
    const gateway = await nfs.gateway({
      stores: { main: { type: "cluster", server } },
      shares: [{ name: "/cfs", metadata: "main", squash: "none" }],
      "trace-endpoint": collector.url,
      "trace-ratio": 1,
    });
    using client = await RawClient.connect(gateway);
    await client.write(await client.create(await client.mount("/cfs"), "file"), 0, "text", 2);
    await received(collector, "nfs: write > session write > server: session write > raft commit > journal write");

    volumes.store = ["--server", server];
    await volumes.start("--trace-endpoint", collector.url, "--trace-ratio", "1");
    await volumes.qemuIo(await volumes.attached("disk", 16 * MiB), "write 0 12k", "flush");
    expect(await volumes.stop("SIGTERM")).toBe(0);
    expect(collector.paths("nbd: write").map(([root]) => root?.attributes["cfs.bytes"])).toContain(12 << 10);
    await received(collector, "nbd: write > session write > server: session write > raft commit > journal write");
  });

  test("keep to the limit of a server, and a collector that hangs holds up neither calls nor a stop", async () => {
    using collector = await Collector.start();
    collector.isHanging = true;
    traceInto(collector);
    const http = `127.0.0.1:${await freePort()}`;
    await withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "1", "--trace-limit", "5", "--http", http] }, async (cluster) => {
      const [mount, node] = [await cluster.mount(), cluster.nodes[0] as TestNode];
      for (let at = 0; at < 50; at++) await writeFile(join(mount.path, `f${at}`), "text", { flush: true });
      expect(await (await fetch(`http://${http}/metrics`)).text()).toMatch(/^cfs_trace_spans_dropped_total\{cause="limit"\} [1-9]/m);
      await mount.umount();
      await node.end("SIGTERM");
      const causesIn = async (path: string): Promise<unknown> => (await readFile(path, "utf8")).match(/(?<=dropped","cause":")\w+/g);
      expect(await causesIn(node.logPath)).toEqual(["limit", "collector"]);
      expect(await causesIn(mount.logPath)).toContain("collector");
      expect(await readFile(node.logPath, "utf8")).toContain('"stopped"');
    });
  });

  test("do not disturb a mount of release 0.1.0", { timeout: 2_000_000 }, async () => {
    const old = await builtRelease("e887cd6e");
    using collector = await Collector.start();
    traceInto(collector);
    await withNodes({ serverFlags: ["--shards", "1"] }, async (cluster) => {
      const last = cluster.nodes[2] as TestNode;
      const oldMount = join(cluster.base, "old");
      await mkdir(oldMount);
      const env = { ...process.env, [testbedVariable]: cluster.base };
      expect(await run(old, ["mount", "--server", last.address, oldMount], { env, timeoutMs: timeout })).toMatchObject({ code: 0 });
      const exchange = async (path: string): Promise<void> => {
        for (const [from, to] of [
          [path, oldMount],
          [oldMount, path],
        ] as const) {
          const bytes = randomBytes(4 * MiB);
          await writeFile(join(from, "file"), bytes, { flush: true });
          expect(bytes.equals(await readFile(join(to, "file")))).toBe(true);
        }
      };
      const { path } = await cluster.mount("present");
      for (const trace of [directWrite, directRead]) await repeatUntil(collector, trace, () => exchange(path));
    });
  });
});
