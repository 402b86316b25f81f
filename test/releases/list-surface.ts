/**
 * list-surface.ts CHECKOUT: prints each name that a program may use of that release, one in a line.
 *
 * It runs each product for the fields, metrics and routes. It needs root, a network of its own, and
 * an empty directory as HOME. It must work with all releases, so it skips what one does not have.
 */
import { execFileSync, spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { commandsOf, exportsOf, grpcOf } from "./declared-surface.ts";

const checkout = resolve(process.argv[2] ?? ".");
const source = join(checkout, "packages/cli/src");
const program = [...process.execArgv, join(source, "main.ts")];
const { runCli } = (await import(join(source, "program.ts"))) as { runCli: (args: string[], parts: object) => Promise<number> };
const { memoryUi } = (await import(join(source, "testing.ts"))) as {
  memoryUi: (options: object) => { parts: object; outText: () => string };
};
const lines = new Set<string>();
const services: ChildProcess[] = [];

function has(command: string): boolean {
  return lines.has(`command cfs ${command}`);
}

/** In this process, which is much faster than a start for each command. */
async function cfs(command: string): Promise<{ code: number; text: string }> {
  const { parts, outText } = memoryUi({});
  return { code: await runCli(command.split(" "), parts), text: outText() };
}

/** `cfs status` also shows the mounts and pools of other tests. */
function isOwn(item: unknown): boolean {
  const { mountpoint } = (item ?? {}) as { mountpoint?: unknown };
  return typeof mountpoint !== "string" || mountpoint.startsWith(process.cwd());
}

/** A field has its type, unless it is null. Keys that are numbers or ids are data. */
function addFields(path: string, value: unknown): void {
  if (Array.isArray(value)) for (const item of value.filter(isOwn)) addFields(`${path}[]`, item);
  else if (typeof value === "object" && value !== null)
    for (const [key, item] of Object.entries(value)) {
      const field = `${path}.${/^[\d/]/.test(key) ? "*" : key}`;
      lines.add(field);
      addFields(field, item);
    }
  else if (value !== null) lines.add(`${path}: ${typeof value}`);
}

async function json(command: string, args = ""): Promise<void> {
  if (!has(command)) return;
  const { code, text } = await cfs(`${command} ${args} --json`.replaceAll("  ", " "));
  if (code !== 0 && code !== 3) throw new Error(`cfs ${command} ended with ${code}: ${text}`);
  addFields(`json cfs ${command} `, JSON.parse(text));
}

/** A mount reports its cache with its pings, and the first one leaves after a second. */
async function untilCacheIsReported(): Promise<void> {
  for (let tries = 0; !(await cfs("admin status --json")).text.includes('"pinnedBytes"'); tries++) {
    if (tries === 300) throw new Error("the status of the server does not show the cache of the mount");
    await sleep(100);
  }
}

function jsonOfProcess(command: string, args: string): void {
  const text = execFileSync(process.execPath, [...program, ...`${command} ${args} --json`.split(" ")], { timeout: 120_000 });
  addFields(`json cfs ${command} `, JSON.parse(String(text)));
}

async function start(command: string, args: string): Promise<void> {
  const child = spawn(process.execPath, [...program, ...`${command} ${args} --json`.split(" ")], { stdio: ["ignore", "pipe", "inherit"] });
  services.unshift(child);
  const text = await new Promise((done, fail) => {
    child.stdout.on("data", done);
    child.once("exit", (code) => fail(new Error(`cfs ${command} ended with ${code}`)));
  });
  if (String(text).includes('"error": {')) throw new Error(`cfs ${command} failed: ${String(text)}`);
  addFields(`json cfs ${command} `, JSON.parse(String(text)));
}

async function http(owner: string, port: number, path: string, body?: object): Promise<void> {
  const method = body === undefined ? "GET" : "POST";
  const reply = await fetch(`http://127.0.0.1:${port}${path}`, body === undefined ? {} : { method, body: JSON.stringify(body) });
  const route = `http ${owner} ${method} ${path}`;
  const type = reply.headers.get("content-type") ?? "";
  lines.add(`${route} ${reply.status}`);
  if (type.includes("event-stream")) return reply.body?.cancel();
  if (type.includes("json")) return addFields(`${route} `, await reply.json());
  const text = await reply.text();
  for (const [, name, kind] of text.matchAll(/^# TYPE (\w+) (\w+)/gm)) lines.add(`metric ${name} ${kind}`);
  // The labels of Node's own metrics come and go.
  for (const [, name, labels = ""] of text.matchAll(/^(cfs_\w+)\{(.*)\}/gm))
    for (const [, label] of labels.matchAll(/(\w+)="/g)) lines.add(`metric ${name}{${label}}`);
}

function addSchemaKeys(path: string, schema: unknown): void {
  if (typeof schema !== "object" || schema === null) return;
  const { properties = {}, enum: choices = [], ...rest } = schema as { properties?: object; enum?: string[] };
  for (const choice of choices) lines.add(`${path}=${choice}`);
  for (const [key, inner] of Object.entries(properties)) {
    lines.add(`${path}.${key}`);
    addSchemaKeys(`${path}.${key}`, inner);
  }
  for (const inner of Object.values(rest)) addSchemaKeys(path, inner);
}

async function server(): Promise<void> {
  writeFileSync("wrong.yaml", "wrong: 1");
  const refusal = await cfs("server start --config wrong.yaml --json");
  addFields("json failure ", JSON.parse(refusal.text));
  for (const key of /known are ([\w, ]+)/.exec(refusal.text)?.[1]?.split(", ") ?? []) lines.add(`config server .${key}`);
  const flags = "--data d1 --data d2 --data d3 --log error --listen 127.0.0.1:9400 --http 127.0.0.1:9401";
  await start("server start", has("server start --shards VALUE") ? `${flags} --shards 2` : flags);
  // Only a cluster has certificates and tokens to show.
  if (has("server init")) {
    await stopServices();
    await start("server init", `${flags} --advertise 127.0.0.1:9400`);
  }
  const hasCache = has("mount --cache-dir VALUE");
  jsonOfProcess("mount", hasCache ? "mnt --cache-dir cache" : "mnt");
  try {
    writeFileSync("mnt/file", "data", { flush: true });
    if (hasCache) writeFileSync("mnt/large", Buffer.alloc(1 << 20, "data"), { flush: true });
    for (const flags of hasCache ? ["--local --pin", "--pins", "--unpin"] : []) await json("warmup", `mnt ${flags}`);
    if (hasCache) await untilCacheIsReported();
    for (const command of ["version", "status", "fsck"]) await json(command);
    // Nothing listens there, so the report has the fields of an error.
    await json("status", "--server 127.0.0.1:9499");
    await json("admin token create", "--client");
    for (const command of ["status", "scrub", "audit", "tier status", "workers"]) await json(`admin ${command}`);
    for (const thing of ["drive", "node", "client", "token", "authority"]) await json(`admin ${thing} list`);
    for (const path of ["/metrics", "/healthz"]) await http("server", 9401, path);
  } finally {
    await json("umount", "mnt");
  }
}

async function volumes(): Promise<void> {
  await start("gateway nbd", "--memory 64M --api 127.0.0.1:10810");
  const verbs = {
    create: "a --size 1M",
    snapshot: "a@s",
    clone: "a@s b",
    resize: "a --size 2M",
    attach: "a",
    list: "",
    detach: "a",
    delete: "b",
  };
  for (const [verb, args] of Object.entries(verbs)) await json(`volume ${verb}`, `${args} --api 127.0.0.1:10810`.trim());
  const [name, client] = ["c", "vm"];
  const requests = {
    create: { name, sizeBytes: 4096 },
    resize: { name, sizeBytes: 8192 },
    snapshot: { name, snapshot: "s" },
    clone: { name: "d", source: "c@s" },
    attach: { name, client, isReadOnly: true },
    describe: { name },
    list: { name },
    detach: { name, client, isForced: true },
    mount: { name, client },
    unmount: { name, client },
    delete: { name, withSnapshots: true },
  };
  for (const [verb, body] of Object.entries(requests)) await http("volumes", 10_810, `/v1/${verb}`, body);
  for (const path of ["volumes", "volumes/a", "events"]) await http("volumes", 10_810, `/v1/${path}`);
}

async function nfs(): Promise<void> {
  addSchemaKeys("config nfs ", JSON.parse((await cfs("gateway nfs schema")).text));
  writeFileSync(
    "nfs.yaml",
    "{portmapper: false, metrics: '127.0.0.1:9402', stores: {m: {type: memory}}, shares: [{name: /a, metadata: m}]}",
  );
  await json("gateway nfs check", "nfs.yaml");
  await start("gateway nfs", "--config nfs.yaml");
  await json("gateway nfs clients");
  await http("nfs", 9402, "/metrics");
}

async function pool(): Promise<void> {
  const policies = ["mostfree", "roundrobin", "lfs", "pfrd", "epmfs"].map((policy) => `placement ${policy}`);
  const tuning = ["blocksize 64", "parity_threads 2", "bitmap_interval 60", "passthrough off", ...policies];
  const directives = ["data a a", "parity p1", "2-parity p2", "parity 3 p3", "content content", "mountpoint mnt", ...tuning];
  writeFileSync("pool.conf", directives.join("\n"));
  // The list must not depend on the disks of this machine.
  process.env["CFS_DISKS_ROOT"] = resolve("no-disks");
  jsonOfProcess("pool mount", "-c pool.conf");
  try {
    for (const directive of directives) lines.add(`config pool ${directive}`);
    for (const command of ["import", "scrub", "status"]) await json(`pool ${command}`, "-c pool.conf");
  } finally {
    await json("pool umount", "-c pool.conf");
  }
}

async function stopServices(): Promise<void> {
  for (const child of services.splice(0)) if (child.kill()) await once(child, "exit");
}

process.chdir(homedir());
for (const name of ["d1", "d2", "d3", "a", "mnt"]) mkdirSync(name);
for (const line of [...(await commandsOf(checkout, () => cfs("--help"))), ...grpcOf(checkout), ...(await exportsOf(checkout))])
  lines.add(line);
try {
  await server();
  if (has("volume")) await volumes();
  if (has("gateway nfs")) await nfs();
  if (has("pool")) await pool();
} finally {
  await stopServices();
}
process.stdout.write(`${[...lines].toSorted().join("\n")}\n`);
