/**
 * Measures 8+2 beside 4+2 on eleven servers, and what small files cost there with their metadata:
 * `node --conditions=cfs-source codes.ts [SMALL_FILES [ROUNDS]]`, as root.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { NodeCluster } from "@cfs/testkit";

const [fileCount = 50_000, roundCount = 5] = process.argv.slice(2).map(Number);
const [largeMib, smallBytes, filesPerFolder] = [512, 16_384, 1_000];
const codes = ["8+2", "4+2"];

await using cluster = await NodeCluster.start({ nodes: 11, drives: 1, host: "127.0.0.2" });
let mount = await cluster.mount();
const workload = join(cluster.base, "workload");
execFileSync("cc", ["-O2", "-pthread", "-o", workload, join(import.meta.dirname, "workload.c")]);

function step(...words: string[]): Record<string, number> {
  return JSON.parse(execFileSync(workload, words, { encoding: "utf8" })) as Record<string, number>;
}

/** As the kernel counts them, in one folder of each drive. */
function usedBytes(folder: string): number {
  const paths = cluster.nodes.flatMap(({ data }) => data.map((path) => join(path, folder)));
  return Number(/(\d+)\stotal/.exec(execFileSync("du", ["-scB1", ...paths], { encoding: "utf8", env: { LC_ALL: "C" } }))?.[1]);
}

/** Of fragments with their headers, when nothing has moved for a while. */
async function restingBytes(): Promise<number> {
  for (let before = -1; ; await setTimeout(10_000)) {
    const { stdout } = await cluster.cfs(["admin", "status", "--json", "--server", cluster.nodes[0]?.address ?? ""]);
    const { space } = (JSON.parse(stdout) as { details: { space: Record<"liveBytes" | "deadBytes" | "parityBytes", number> } }).details;
    const bytes = space.liveBytes + space.deadBytes + space.parityBytes;
    const report = await cluster.cfs(["admin", "space", "--server", cluster.nodes[0]?.address ?? ""]);
    if (bytes === before && report.stdout.includes("to move: nothing")) return bytes;
    before = bytes;
  }
}

let rawBytes = 0;
for (const code of codes) {
  mkdirSync(join(mount.path, code));
  await cluster.cfsMust(["policy", "set", join(mount.path, code), `redundancy=${code}`, "redundancy.after=5s"]);
  step("write", join(mount.path, code, "large"), String(largeMib));
  const before = rawBytes;
  rawBytes = await restingBytes();
  console.log(`${code}: ${((rawBytes - before) / (largeMib << 20)).toFixed(3)} raw bytes for a byte of a large file`);
}

const figures = new Map<string, number[]>();
const longestMs = new Map<string, number>();

function note(key: string, result: Record<string, number>, unit: string): void {
  figures.set(key, [...(figures.get(key) ?? []), result[unit] ?? 0]);
  longestMs.set(key, Math.max(longestMs.get(key) ?? 0, result["maxms"] ?? 0));
}

for (let round = 0; round < roundCount; round++) {
  for (const code of round % 2 === 0 ? codes : codes.toReversed()) {
    await mount.umount();
    mount = await cluster.mount();
    const path = join(mount.path, code, "large");
    note(`large reads, MB/s ${code}`, step("read-back", path), "MBps");
    note(`random reads, per s ${code}`, step("random-reads", path, "2", "16"), "iops");
  }
}
for (const name of ["large reads, MB/s", "random reads, per s"]) {
  const [wide = 0, narrow = 0] = codes.map((code) => figures.get(`${name} ${code}`)?.toSorted((a, b) => a - b)[roundCount >> 1]);
  const longest = codes.map((code) => longestMs.get(`${name} ${code}`)).join(" and ");
  console.log(`${name}: ${wide} in 8+2, ${narrow} in 4+2, ratio ${(wide / narrow).toFixed(2)}, longest calls ${longest} ms`);
}

const stateBefore = usedBytes("state");
for (let file = 0; file < fileCount; file++) {
  const folder = join(mount.path, "8+2", `folder-${Math.floor(file / filesPerFolder)}`);
  if (file % filesPerFolder === 0) mkdirSync(folder);
  writeFileSync(join(folder, `file-${file}`), randomBytes(smallBytes));
}
await mount.umount();
const shares = [(await restingBytes()) - rawBytes, usedBytes("state") - stateBefore].map((bytes) => bytes / (fileCount * smallBytes));
console.log(
  `${fileCount} files of 16 KiB: raw bytes for a byte, in fragments and in states: ${shares.map((one) => one.toFixed(3)).join(" + ")}`,
);
