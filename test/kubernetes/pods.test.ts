/** Needs root. `cfs kubernetes server` as three real processes, with a small API server. */
import type { ChildProcess } from "node:child_process";
import { randomInt } from "node:crypto";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { freePort, TestDevice, whyNoDrives, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFailed, test } from "vitest";
import { TestIssuer } from "@cfs/trust/testing";
import { ended, NamedMachines } from "./src/named-machines.ts";
import { SmallApi } from "./src/small-api.ts";

const whyNot = whyNoMounts();
if (whyNot !== null) console.warn(`skipped: servers in pods (${whyNot})`);
const hasLoopDevices = (await whyNoDrives("loop")) === null;
const patiently = { timeout: 150_000, interval: 500 };
const [configMap, secret] = ["configmaps", "secrets"].map((kind) => `/api/v1/namespaces/test/${kind}/cfs-authority`) as [string, string];
const network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
const issuer = new TestIssuer("https://kubernetes.default.svc");
const hasIpv6 = networkInterfaces()["lo"]?.some(({ address }) => address === "::1") === true;
const all = [0, 1, 2];
const children = new Map<number, ChildProcess>();
let [machines, api, port, probesPort] = [] as unknown as [NamedMachines, SmallApi, number, number];

const hostOf = (pod: number): string => `${network}.${pod + 1}`;
const driveOf = (pod: number): string => machines.directory(`drive${pod}`);
const logOf = (pod: number): string => readFileSync(machines.logPath(`cfs-${pod}`), "utf8");
const published = (): { authority: string; clusterId: string } | undefined =>
  (api.objects.get(configMap) as { data: never } | undefined)?.data;

function tokenFile(account: string): string {
  const [path, nowSec] = [join(machines.base, `${account}.token`), Math.floor(Date.now() / 1000)];
  if (!existsSync(path)) writeFileSync(path, issuer.token(nowSec, { sub: `system:serviceaccount:test:${account}`, exp: nowSec + 3_600 }));
  return path;
}

/** A new pod: it has only its drive. */
function start(pod: number, more: object = {}, env: object = {}): void {
  const name = `cfs-${pod}`;
  for (const path of [machines.directory(`${name}-home`), machines.logPath(name)]) rmSync(path, { recursive: true, force: true });
  const flags = {
    data: driveOf(pod),
    listen: `${hostOf(pod)}:${port}`,
    advertise: `${name}.cfs.test:${port}`,
    probes: `${hostOf(pod)}:${probesPort}`,
    "stateful-set": "cfs",
    objects: "cfs-authority",
    "identity-token": tokenFile("cfs"),
    "node-name": `node${pod}`,
    "zone-label": "zone",
    allow: "system:serviceaccount:test:driver=root,manage:/k8s",
    "account-dir": machines.directory("account"),
    shards: 2,
    ...more,
  };
  const words = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  children.set(
    pod,
    machines.spawn({ name, hostName: name, env: { ...api.env, ...env } }, ["kubernetes", "server", "--no-index", ...words]),
  );
}

async function stop(pods: readonly number[], signal: NodeJS.Signals): Promise<unknown[]> {
  return Promise.all(pods.map((pod) => ended(children.get(pod) as ChildProcess, signal)));
}

async function areReady(pods: readonly number[]): Promise<void> {
  const statusOf = async (pod: number): Promise<number> => (await fetch(`http://${hostOf(pod)}:${probesPort}/ready`)).status;
  await expect.poll(() => Promise.all(pods.map(statusOf)), patiently).toEqual(pods.map(() => 200));
}

async function admin<T>(pod: number, ...words: string[]): Promise<T> {
  const { stdout } = await machines.cfs({ name: `cfs-${pod}` }, ["admin", ...words, "--json", `--server=${hostOf(pod)}:${port}`]);
  return JSON.parse(stdout) as T;
}

describe.skipIf(whyNot !== null)("servers in pods", { timeout: 400_000 }, () => {
  beforeAll(async () => {
    [machines, port, probesPort] = [await NamedMachines.start(), await freePort(), await freePort()];
    api = await SmallApi.start(machines.directory("account"));
    api.objects.set("/openid/v1/jwks", JSON.parse(issuer.keys) as object);
    api.objects.set("/apis/apps/v1/namespaces/test/statefulsets/cfs", { spec: { replicas: 3 } });
    for (const pod of all) api.objects.set(`/api/v1/nodes/node${pod}`, { metadata: { labels: { zone: `z${pod}` } } });
    for (const pod of all) machines.setName(`cfs-${pod}.cfs.test`, hostOf(pod));
  });

  beforeEach(() => onTestFailed(() => console.error(machines.report())));

  afterAll(async () => {
    await machines[Symbol.asyncDispose]();
    await api[Symbol.asyncDispose]();
  });

  test("make one cluster, which trusts the service accounts", async () => {
    for (const pod of all) start(pod);
    await areReady(all);
    const { nodes } = await admin<{ nodes: { labels: string[] }[] }>(2, "node", "list");
    expect(nodes.map(({ labels }) => labels.toSorted().join()).toSorted()).toEqual(all.map((pod) => `host=node${pod},zone=z${pod}`));
    const env = { CFS_IDENTITY_TOKEN_FILE: tokenFile("driver"), CFS_AUTHORITY: published()?.authority };
    const server = `--server=cfs-1.cfs.test:${port}`;
    const asDriver = async (...words: string[]): Promise<unknown> =>
      JSON.parse((await machines.cfs({ name: "driver", env }, ["admin", ...words, server, "--json"])).stdout);
    expect(await asDriver("status")).toMatchObject({ clusterId: published()?.clusterId });
    expect(await asDriver("token", "list")).toMatchObject({ error: { code: expect.stringMatching(/DENIED|PERMITTED/) as string } });
    expect(all.map(logOf).join()).not.toMatch(/cfs-(?:node|client)-/);
  });

  test.for([
    ["s3", "--root=/buckets"],
    ["nfs", "--path=/", "--name=/cfs", "--squash=root", "--no-portmapper", "--service=cfs-nfs", "--allow=10.0.0.0/8"],
  ])("let the gateway %s in, which has the flags of the chart", async ([kind = "", ...flags]) => {
    const [env, listen] = [{ CFS_IDENTITY_TOKEN_FILE: tokenFile("driver"), CFS_AUTHORITY: published()?.authority }, await freePort()];
    const servers = all.map((pod) => `cfs-${pod}.cfs.test:${port}`).join();
    const gateway = machines.spawn({ name: kind, env }, ["gateway", kind, `--server=${servers}`, `--listen=127.0.0.1:${listen}`, ...flags]);
    const isServing = (): boolean => /http:\/\/|mount -t nfs/.test(readFileSync(machines.logPath(kind), "utf8"));
    await expect.poll(() => gateway.exitCode !== null || isServing(), patiently).toBe(true);
    expect(await ended(gateway, "SIGTERM")).toBe(0);
  });

  test("are in maintenance from a stop until they are back", async () => {
    await admin(1, "issuer", "deny", "kubernetes", "system:serviceaccount:test:driver");
    // Not the coordinator, which answers many calls for the others.
    expect(await stop([2], "SIGTERM")).toEqual([0]);
    expect(await admin(1, "maintenance", "list")).toMatchObject({ servers: [{ address: `cfs-2.cfs.test:${port}`, leads: 0 }] });
    start(2);
    await areReady([2]);
    expect(await admin(1, "maintenance", "list")).toMatchObject({ servers: [] });
    expect(JSON.stringify(await admin(1, "issuer", "list")), "a start undoes no denial").toContain('"isDenied":true');
  });

  test("do not stop while another one is down", async () => {
    await stop([0], "SIGKILL");
    await expect.poll(() => admin(1, "node", "list").then(JSON.stringify), patiently).toContain("NODE_DOWN");
    const stopped = stop([2], "SIGTERM");
    await expect.poll(() => logOf(2), patiently).toContain("goes on until the cluster can do without it");
    start(0);
    expect(await stopped).toEqual([0]);
    expect(logOf(2)).toContain("has handed its work over");
  });

  test("make no second cluster when the first has lost its drive, and the ConfigMap is gone", async () => {
    const [before, secretBefore] = [published(), api.objects.get(secret)];
    await stop(all, "SIGKILL");
    // A new pod gets its certificate only from a cluster that serves.
    cpSync(machines.directory("cfs-1-home"), machines.directory("admin-home"), { recursive: true });
    api.objects.delete(configMap);
    rmSync(driveOf(0), { recursive: true });
    start(0);
    await expect.poll(() => logOf(0), patiently).toContain("does not run or has data");
    for (const pod of [1, 2]) start(pod);
    // With one drive each, they would wait five minutes for the first.
    const giveUp = ["admin", "node", "fail", "1", `--server=${hostOf(1)}:${port}`];
    await expect.poll(() => machines.cfs({ name: "admin" }, giveUp), patiently).toMatchObject({ code: 0 });
    await expect.poll(() => logOf(0), patiently).toContain("cfs admin node remove 1");
    expect([published(), api.objects.get(secret)]).toEqual([before, secretBefore]);
    expect(await admin(0, "status")).toMatchObject({ clusterId: before?.clusterId });
    await expect.poll(() => admin(0, "node", "remove", "1"), { ...patiently, interval: 3_000 }).not.toHaveProperty("error");
    await areReady(all);
  });

  test("wait for their drives when all are empty", async () => {
    await stop(all, "SIGKILL");
    api.objects.set("/apis/apps/v1/namespaces/test/statefulsets/cfs", { spec: { replicas: 1 } });
    rmSync(driveOf(0), { recursive: true });
    start(0);
    await expect.poll(() => logOf(0), patiently).toContain("kubectl delete configmap cfs-authority");
    expect(existsSync(join(driveOf(0), "identity.json"))).toBe(false);
    api.objects.delete(configMap);
    await areReady([0]);
    expect(await stop([0], "SIGTERM")).toEqual([0]);
  });

  test.skipIf(!hasIpv6)("listen in IPv6 if their pod has such an address", async () => {
    machines.setName("cfs-0.cfs.test", "::1");
    start(0, { listen: `0.0.0.0:${port}`, probes: `0.0.0.0:${probesPort}` }, { CFS_POD_IP: "::1" });
    await expect.poll(async () => (await fetch(`http://[::1]:${probesPort}/ready`)).status, patiently).toBe(200);
    // The pods of the driver wait for the ConfigMap too.
    await expect.poll(published, patiently).toBeDefined();
    const env = { CFS_IDENTITY_TOKEN_FILE: tokenFile("driver"), CFS_AUTHORITY: published()?.authority };
    const { stdout } = await machines.cfs({ name: "six", env }, ["admin", "status", "--json", `--server=cfs-0.cfs.test:${port}`]);
    expect(JSON.parse(stdout)).toMatchObject({ clusterId: published()?.clusterId });
  });

  test.skipIf(!hasLoopDevices)("use a device, and neither wipe it nor count as empty when its directory is gone", async () => {
    await stop([...children.keys()], "SIGKILL");
    const { path: device } = await TestDevice.make(join(machines.base, "device.img"));
    machines.setName("cfs-0.cfs.test", hostOf(0));
    api.objects.set("/apis/apps/v1/namespaces/test/statefulsets/cfs", { spec: { replicas: 1 } });
    const startEmpty = (): void => {
      api.objects.delete(configMap);
      rmSync(driveOf(0), { recursive: true });
      start(0, { device });
    };
    startEmpty();
    await areReady([0]);
    await stop([0], "SIGKILL");
    start(0, { device });
    await areReady([0]);
    expect(await admin(0, "drive", "list")).toMatchObject({ drives: [{ device: { path: device } }] });
    await stop([0], "SIGKILL");
    startEmpty();
    await expect.poll(() => logOf(0), patiently).toMatch(/waiting for empty devices.*the data of a drive of cfs/);
    expect((await fetch(`http://${hostOf(0)}:${probesPort}/empty`)).ok).toBe(false);
  });
});
