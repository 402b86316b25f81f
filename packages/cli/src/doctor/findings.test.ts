import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { Node } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { expect, onTestFinished, test, vi } from "vitest";
import { runCli } from "../program.ts";
import { memoryUi } from "../testing.ts";
import { namedBucketFinding, tierFinding } from "./bucket.ts";
import { offsetFindings } from "./clock.ts";
import { areUnused, type DriveFacts, judgeDrive } from "./drives.ts";
import type { Finding } from "./finding.ts";
import { fuseFeatureFindings, fuseFinding } from "./kernel.ts";
import { memoryFinding } from "./limits.ts";
import { portFindings } from "./ports.ts";
import { chooseMounted, serverFindings } from "./servers.ts";
import type { Answer } from "./survey.ts";
import { judgeMounts, judgeServer } from "./units.ts";
import { mountVersionFindings, versionFindings } from "./versions.ts";

/** Those that are not ok. Each of them has to say what it costs and what to do. */
function troubles(findings: readonly Finding[]): string[] {
  const found = findings.filter(({ level }) => level !== "ok");
  expect(found.filter(({ cost, next }) => cost === "" || next === "")).toEqual([]);
  return found.map(({ level, check }) => `${level} ${check}`);
}

function node(nodeId: string, isSelf: boolean, state: Node["state"]): Node {
  return { nodeId, isSelf, state } as Node;
}

function answer(address: string, version: string, nodes: Node[]): Answer {
  return { address, reply: { nodes, version, nowMs: 0 }, failure: null, offsetMs: null };
}

test.each([
  ["5.14.0-427.el9.x86_64", ["warning kernel.names", "warning kernel.passthrough"]],
  ["6.8.0-31-generic", ["warning kernel.passthrough"]],
  ["6.12.0", []],
  ["7.0-rc1", ["warning kernel.names"]],
  ["7.2.0", []],
])("Linux %s lacks %j", (version, lacks) => {
  expect(troubles(fuseFeatureFindings(version))).toEqual(lacks);
});

test("only a machine that mounts needs FUSE, and all need memory", () => {
  expect(troubles([fuseFinding(true, "/no/fuse"), fuseFinding(false, "/no/fuse")])).toEqual(["problem kernel.fuse", "warning kernel.fuse"]);
  expect(troubles([memoryFinding(512 << 20), memoryFinding(2 ** 31)])).toEqual(["warning limits.memory"]);
});

test("a drive should have a file system of its own that keeps its data", () => {
  const good: DriveFacts = { path: "/d", isEmpty: true, mount: { mountpoint: "/d", type: "xfs" }, device: 1, freeBytes: 9, sizeBytes: 9 };
  expect(troubles(judgeDrive(good, [{ ...good, device: 2 }]))).toEqual([]);
  const bad = judgeDrive({ ...good, mount: { mountpoint: "/", type: "tmpfs" }, freeBytes: 0 }, [good]);
  expect(troubles(bad)).toEqual(["type", "shared", "root", "space"].map((name) => `warning drive.${name}`));
});

test("clocks may differ a little", () => {
  const found = [null, 1_500, -60_000, 7_200_000].map((offsetMs) => troubles(offsetFindings([{ address: "n1", offsetMs }])));
  expect(found).toEqual([[], [], ["warning clock.offset"], ["problem clock.offset"]]);
});

test("a server that only the other servers miss, one that is silent, and one of 0.1.0 are named", () => {
  const answers = [
    answer("n1", "2.0.0", [node("a", true, "NODE_UP"), node("b", false, "NODE_DOWN")]),
    answer("n2", "", [node("a", false, "NODE_UP"), node("b", true, "NODE_UP")]),
    { address: "n3", reply: null, failure: new CfsError("UNREACHABLE", "refused"), offsetMs: null },
  ];
  expect(serverFindings({ certificate: "good", answers, status: null }).map(({ found }) => found)).toEqual([
    "n1 answers",
    "n2 answers this machine, but n1 takes it for down",
    "n3 does not answer: refused",
  ]);
  expect(versionFindings(answers, "2.0.0").map(({ found }) => found)).toEqual(["n2 runs cfs 0.1.0, and this machine has 2.0.0"]);
});

test("a mount of another release is named", () => {
  const mounts = ["2.0.0", "1.0.0", ""].map((version, at) => ({ clientId: "a".repeat(32), host: `h${at}`, mountpoint: "/m", version }));
  expect(mountVersionFindings(mounts, "2.0.0").map(({ found }) => found)).toEqual(["cfs 1.0.0 serves h1:/m, and this machine has 2.0.0"]);
});

test("only a certificate that is out of its time makes the clocks suspect", () => {
  const nexts = (["KEY_EXPIRED", "KEY_REJECTED"] as const).map((code) => {
    const answers = [{ address: "n1", reply: null, failure: new CfsError(code, "no"), offsetMs: null }];
    return serverFindings({ certificate: "good", answers, status: null })[0]?.next.includes("clocks");
  });
  expect(nexts).toEqual([true, false]);
});

test.each([
  [false, false, false, "problem"],
  [true, false, false, "problem"],
  [true, false, true, "problem"],
  [true, false, null, "problem"],
  [true, true, false, "warning"],
  [true, true, true, "ok"],
  [true, true, null, "ok"],
])("a configured server: set up %s, running %s, enabled %s: %s", (isSetUp, isRunning, isEnabled, level) => {
  expect(judgeServer({ isSetUp, isRunning, isEnabled }).level).toBe(level);
});

test("a mount that is enabled or configured has to be there", () => {
  const enabledUnits = ["cfs-mount@mnt-a.service", "cfs-mount@mnt-b.service"];
  expect(judgeMounts({ isConfigured: true, enabledUnits, mountpoints: ["/mnt/a"] }).map(({ level }) => level)).toEqual(["ok", "problem"]);
  expect(troubles(judgeMounts({ isConfigured: true, enabledUnits: [], mountpoints: [] }))).toEqual(["problem unit.mount"]);
  expect(judgeMounts({ isConfigured: true, enabledUnits: [], mountpoints: ["/by/hand"] })).toEqual([]);
  expect(judgeMounts({ isConfigured: false, enabledUnits: [], mountpoints: [] })).toEqual([]);
});

test("a bucket is only read", async () => {
  const methods = new Set<string | undefined>();
  await using store = createHttpServer(({ method, url }, reply) => {
    methods.add(method);
    const [status, code] = url?.startsWith("/open/") === true ? [404, "NoSuchKey"] : [403, "AccessDenied"];
    reply.writeHead(status, { connection: "close" }).end(`<Error><Code>${code}</Code></Error>`);
  }).listen(0, "127.0.0.1");
  await once(store, "listening");
  const keys = { AWS_ACCESS_KEY_ID: "test", AWS_SECRET_ACCESS_KEY: "test", AWS_REGION: "test", AWS_EC2_METADATA_DISABLED: "true" };
  for (const [name, value] of Object.entries(keys)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  const endpoint = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  expect(troubles([await namedBucketFinding("s3://open/cfs", endpoint)])).toEqual([]);
  expect(troubles([await namedBucketFinding("s3://closed/cfs", endpoint)])).toEqual(["problem bucket"]);
  expect([...methods]).toEqual(["GET"]);
  expect(troubles([true, false].map((isStoreUp) => tierFinding({ url: "s3://a", isStoreUp })))).toEqual(["problem bucket"]);
});

test("cfs doctor ends with 3 for a drive with other files and a port in use, and writes nothing", async () => {
  const folder = mkdtempSync(join(tmpdir(), "cfs-doctor-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [empty, used] = [join(folder, "empty"), join(folder, "used")];
  for (const path of [empty, used]) mkdirSync(path);
  writeFileSync(join(used, "photo"), "");
  await using other = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(other, "listening");
  const { port } = other.address() as AddressInfo;
  const memory = memoryUi({});
  expect(await runCli(["doctor", "--data", empty, "--data", used, "--listen", `127.0.0.1:${port}`, "--json"], memory.parts)).toBe(3);
  const { findings } = JSON.parse(memory.outText()) as { findings: Finding[] };
  expect(findings.filter(({ level }) => level === "problem").map(({ found }) => found)).toEqual([
    expect.stringContaining(`${used} is not empty`),
    `another program uses TCP port ${port}`,
  ]);
  expect(readdirSync(empty)).toEqual([]);
});

test.each([
  ["127.0.0.1", /listens on 127\.0\.0\.1:\d+, where no other machine reaches it$/],
  ["::ffff:127.0.0.2", /listens on 127\.0\.0\.2:\d+, where/],
])("a server on %s is named with that address, whatever was asked for", async (host, pattern) => {
  await using server = createServer().listen(0, host);
  await once(server, "listening");
  const listen = { host: "0.0.0.0", port: (server.address() as AddressInfo).port };
  const [finding] = await portFindings({ listen, http: null, isRunning: true }, new AbortController().signal);
  expect(finding?.found).toMatch(pattern);
});

test("a server counts as running only while a process has its drives", () => {
  const drive = mkdtempSync(join(tmpdir(), "cfs-doctor-"));
  onTestFinished(() => rmSync(drive, { recursive: true }));
  using lock = new DatabaseSync(join(drive, "lock"));
  expect([areUnused([drive]), areUnused([join(drive, "hidden")])]).toEqual([true, false]);
  lock.exec("BEGIN EXCLUSIVE");
  expect(areUnused([drive])).toBe(false);
});

test("the servers of a mount are checked only if no other mount names others, and the mount is named", () => {
  const [a, again, b] = ["n1:9400 /a", "n1:9400 /again", "n7:9400 /b"].map((line) => ({
    source: line.slice(0, 7),
    mountpoint: line.slice(8),
  }));
  const chosen = (...mounts: unknown[]) => chooseMounted(mounts as Parameters<typeof chooseMounted>[0]);
  expect(chosen(a, again)).toMatchObject({ source: "n1:9400", finding: { found: "the servers to check are n1:9400, of the mount /a" } });
  expect(chosen(a, b)).toMatchObject({
    source: null,
    finding: { level: "warning", found: expect.stringMatching(/\/a; n7.*\/b$/) as string },
  });
  expect(chosen()).toMatchObject({ source: null, finding: { level: "ok" } });
});
