/**
 * Prometheus scrapes a real cluster with a tier, a mount, both gateways and a pool. The shipped
 * rules and dashboards must find their data there. Needs root, FUSE, Prometheus and qemu-io.
 */
import { randomBytes } from "node:crypto";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { mkdir, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { FakeDisks, freePort, programArguments, run } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { RawClient } from "../nfs/raw-client.ts";
import { Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";
import { type TierBed, withTierBed } from "../tier/tier-bed.ts";
import { deployFolder, Prometheus } from "./prometheus.ts";

interface Dashboard {
  readonly templating: { readonly list: readonly { readonly name: string; readonly type: string; readonly query: string }[] };
  readonly panels: readonly {
    readonly title: string;
    readonly datasource: unknown;
    readonly targets: readonly { readonly expr: string }[];
  }[];
}

type Addresses = Readonly<Record<"mount" | "nfs" | "nbd" | "pool", string>>;

const reason = whySkipped("monitoring");
const MiB = 1 << 20;
const patiently = { timeout: 45_000, interval: 1_000 };
const newAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;
const scrape = async (address: string): Promise<string> => (await fetch(`http://${address}/metrics`)).text();

/** Programs use these names, so they stay. No new name may join them. */
const unconventional: readonly string[] = [
  ..."sessions sessions_suspended inodes segments drive_errors spare_nodes spare_drives state_dirty_records".split(" "),
  ..."tier_drill_problems".split(" "),
]
  .map((name) => `cfs_${name}_count`)
  .concat(["handles", "requests", "resources"].map((name) => `nodejs_active_${name}_total`));

async function valueAt(address: string, series: string): Promise<number> {
  const line = (await scrape(address)).split("\n").find((one) => one.startsWith(`${series} `));
  return Number(line?.slice(series.length));
}

/** Starts them all. The result writes and reads a MiB through each. */
async function startFrontEnds(bed: TierBed, site: Site, http: Addresses): Promise<() => Promise<void>> {
  const [mnt, pool, server] = [site.directory("mnt"), site.directory("pool"), bed.first.address];
  const [nfsPort, nbdPort, config] = [await freePort(), await freePort(), join(site.base, "pool.conf")];
  await Promise.all([
    site.cfs("mount-helper", server, mnt, "-o", `http=${http.mount},cache_mode=none,cache_dir=${site.base}/cache`),
    site.start(["gateway", "nfs", "--server", server, "--squash", "none", "--listen", `127.0.0.1:${nfsPort}`, "--http", http.nfs], nfsPort),
    site.start(["gateway", "nbd", "--server", server, "--listen", `127.0.0.1:${nbdPort}`, "--http", http.nbd], nbdPort),
    site.cfs("volume", "create", "disk", "--size", "16M", "--server", server),
    site
      .cfs("pool", "create", "-c", config, "--data", site.directory("d1"), "--parity", site.directory("p1"))
      .then(() => site.cfs("pool", "mount", "-c", config, "--http", http.pool, pool)),
  ]);
  return async () => {
    const name = randomBytes(4).toString("hex");
    for (const folder of [mnt, pool]) {
      await writeFile(join(folder, name), randomBytes(MiB), { flush: true });
      await readFile(join(folder, name));
    }
    const client = await RawClient.connect({ port: nfsPort });
    using _connection = client.rpc;
    const file = await client.create(await client.mount("/cfs"), `nfs-${name}`);
    await client.write(file, 0, "x".repeat(MiB), 2);
    await client.read(file);
    await site.must("qemu-io", "-f", "raw", "-c", "write 0 1M", "-c", "read 0 1M", `nbd://127.0.0.1:${nbdPort}/disk`);
  };
}

/** Some series exist only with a tenant, a cache or another site. A tenant needs certificates. */
async function startSecured(site: Site, http: string): Promise<void> {
  const [port, home, mnt] = [await freePort(), `HOME=${site.directory("home")}`, site.directory("secured")];
  const server = `127.0.0.1:${port}`;
  const cfs = (...words: string[]) => site.must(home, process.execPath, ...programArguments([...words, "--server", server]));
  await site.start(["server", "init", "--data", site.directory("drive"), "--listen", server, "--http", http], port, [home]);
  await cfs("mount", mnt);
  for (const name of ["team", "kv"]) await mkdir(join(mnt, name));
  await cfs("admin", "tenant", "create", "a", "--path", "/team", "--latency", "20s");
  await cfs("admin", "cache", "set", "/kv", "--size", "1G");
  await cfs("admin", "site", "token", "/team", "--listen", await newAddress());
  await expect.poll(() => scrape(http), patiently).toMatch(/^cfs_rate_latency_missed/m);
}

/** The queries that give no number, with the first value of each variable, as Grafana begins. */
async function emptyPanels(prometheus: Prometheus, path: string): Promise<string[]> {
  const { templating, panels } = JSON.parse(readFileSync(path, "utf8")) as Dashboard;
  const values = new Map([["__rate_interval", "5m"], ["__range", "6h"]]); // prettier-ignore
  const filled = (query: string): string => query.replaceAll(/\$(\w+)/g, (_, name: string) => values.get(name) ?? expect.unreachable(name));
  expect(templating.list[0]).toMatchObject({ name: "datasource", type: "datasource" });
  for (const { name, query } of templating.list.slice(1)) {
    const [, series = "", label = ""] = /^label_values\((.*), (\w+)\)$/.exec(filled(query)) ?? [];
    const found = await prometheus.api<string[]>(`label/${label}/values`, { "match[]": series });
    values.set(name, (name === "instance" ? found.join("|") : found[0]) ?? "");
  }
  const empty: string[] = [];
  for (const { title, datasource, targets } of panels) {
    expect(datasource).toEqual({ type: "prometheus", uid: "${datasource}" });
    for (const { expr } of targets)
      if (!(await prometheus.query(filled(expr))).some(({ value }) => Number.isFinite(Number(value[1]))))
        empty.push(`${title}: ${filled(expr)}`);
  }
  return empty;
}

async function checkRules(prometheus: Prometheus, otherText: string): Promise<void> {
  const { groups } = await prometheus.api<{ groups: { rules: { name: string; query: string; health: string }[] }[] }>("rules");
  const rules = groups.flatMap((group) => group.rules);
  expect(rules.filter(({ health }) => health !== "ok")).toEqual([]);
  const known = new Set([...(await prometheus.api<string[]>("label/__name__/values")), ...(otherText.match(/^\w+/gm) ?? [])]);
  const used = rules.flatMap(({ query }) => query.match(/\bcfs_\w+/g) ?? []);
  expect([used.length > 40, used.filter((name) => !known.has(name))]).toEqual([true, []]);
  // Those that wait may be true for a moment on a loaded machine.
  expect(await prometheus.query('ALERTS{alertstate="firing"}')).toEqual([]);
}

async function checkNames(site: Site, address: string): Promise<void> {
  const path = join(site.base, "metrics.txt");
  writeFileSync(path, await scrape(address));
  const { stdout } = await run("sh", ["-c", 'promtool check metrics <"$0" 2>&1', path], { timeoutMs: 60_000 });
  expect(stdout.split("\n").filter((line) => line !== "" && !unconventional.includes(line.split(" ")[0] ?? ""))).toEqual([]);
}

test.skipIf(reason !== null)("all panels have data, all rules have their metrics, and the figures are true", async () => {
  const servers: string[] = [await newAddress(), await newAddress(), await newAddress()];
  const http: Addresses = { mount: await newAddress(), nfs: await newAddress(), nbd: await newAddress(), pool: await newAddress() };
  using disks = new FakeDisks();
  disks.add("/", { serial: "A" });
  disks.answer("A", { scsi_percentage_used_endurance_indicator: 1 });
  await disks.collect();
  vi.stubEnv("CFS_DISKS_ROOT", disks.root);
  onTestFinished(() => void vi.unstubAllEnvs());
  const prepareNode = async (node: TestNode): Promise<void> => void (node.flags = ["--http", servers[node.number - 1] ?? ""]);
  await withTierBed({ nodes: 3, drives: 2, prepareNode }, async (bed) => {
    await using site = new Site();
    const prometheus = await Prometheus.start(site, servers, Object.values(http));
    // Only a server with certificates has their dates.
    const secured = await newAddress();
    const [work] = await Promise.all([startFrontEnds(bed, site, http), bed.setTier(), startSecured(site, secured)]);

    await work();
    for (const [kind, address] of Object.entries(http)) {
      expect(await valueAt(address, "cfs_frontend_written_bytes_total"), kind).toBe(MiB);
      // The kernel keeps what was written to the pool.
      if (kind !== "pool") expect(await valueAt(address, "cfs_frontend_read_bytes_total"), kind).toBe(MiB);
      expect(await valueAt(address, 'cfs_frontend_operation_seconds_count{group="write"}'), kind).toBeGreaterThan(0);
    }
    await expect(stat(join(site.base, "mnt", "n".repeat(300)))).rejects.toThrow(/ENAMETOOLONG/);
    expect(await valueAt(http.mount, 'cfs_frontend_errors_total{error="ENAMETOOLONG"}')).toBe(1);
    const taken = await bed.cfs("mount", "--http", http.mount, site.directory("other"));
    expect([taken.code, taken.stderr]).toEqual([1, expect.stringContaining(`another program listens on ${http.mount}`)]);

    // Nobody listens there. It only has to exist for its metrics.
    expect(await bed.cfs("admin", "webhook", "add", "idle", `http://${await newAddress()}/`)).toMatchObject({ code: 0 });
    await expect.poll(async () => (await prometheus.query("up == 1")).length, patiently).toBe(7);
    const dashboards = globSync(join(deployFolder, "grafana/dashboards/*.json"));
    expect(dashboards).toHaveLength(4);
    const emptyAfterWork = async (): Promise<string[]> => {
      await work();
      // Only small reads pass the servers.
      await bed.write("small", randomBytes(20_000));
      await readFile(join(site.base, "mnt/small"));
      return (await Promise.all(dashboards.map((path) => emptyPanels(prometheus, path)))).flat();
    };
    await expect.poll(emptyAfterWork, patiently).toEqual([]);
    await checkRules(prometheus, await scrape(secured));
    for (const address of [...servers, secured, ...Object.values(http)]) await checkNames(site, address);

    // The metrics of a mount matter most while its cluster is away.
    await Promise.all(bed.cluster.nodes.slice(1).map((node) => node.end("SIGKILL")));
    const pending = 'count(group by (alertname) (ALERTS{alertname=~"CfsUnavailable|CfsTargetDown"})) == 2';
    await expect.poll(() => prometheus.query(`${pending} and sum(cfs_client_waiting_seconds > bool 0) == 3`), patiently).toHaveLength(1);
    expect(await valueAt(http.mount, "cfs_client_connected")).toBe(0);
  });
});
