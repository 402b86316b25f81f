/**
 * Measures the index on a new server: `node --conditions=cfs-source index.ts [FILES]`, as root. It
 * builds the index for a tenth of the files and for all, and compares its sums with a cold `du`.
 */
import { chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import type { IndexStatusReply, IndexUsageReply } from "@cfs/api";
import { Cluster } from "@cfs/testkit";

const filesPerDirectory = 100;
const stepFiles = 100 * filesPerDirectory;
const timeoutMs = 3_600_000;
const program = join(import.meta.dirname, "../../../cfs");

function addFiles(top: string, from: number, to: number): void {
  for (let index = from; index < to; index++) {
    const number = Math.floor(index / filesPerDirectory);
    const directory = join(top, `project${number % 20}`, `run${number}`);
    if (index % filesPerDirectory === 0) mkdirSync(directory, { recursive: true });
    const path = join(directory, `sample-${index}.dat`);
    writeFileSync(path, "x".repeat(index % 100 === 0 ? 20_000 : index % 200));
    chownSync(path, 1000 + (number % 50), 100);
  }
}

async function timed<Result>(work: () => Promise<Result>): Promise<[seconds: number, result: Result]> {
  const beginMs = performance.now();
  const result = await work();
  return [(performance.now() - beginMs) / 1000, result];
}

function report(line: string): void {
  process.stdout.write(`${line}; load ${loadavg()[0]}\n`);
}

async function measure(fileCount: number): Promise<void> {
  await using cluster = await Cluster.start({ serverFlags: ["--index-memory", process.env["INDEX_MEMORY"] ?? "512M"] });
  let mount = await cluster.mount();
  const run = async (file: string, ...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await cluster.run(file, words, timeoutMs);
    if (code !== 0) throw new Error(`${words.join(" ")} failed: ${stderr}${stdout}`);
    return stdout;
  };
  const cfs = (...words: string[]): Promise<string> => run(program, ...words, "--json", "--server", cluster.address);
  const tenth = filesPerDirectory * Math.ceil(fileCount / 10 / filesPerDirectory);
  const buildSeconds: number[] = [];
  for (const [from, to] of [
    [0, tenth],
    [tenth, fileCount],
  ] as const) {
    // The second time, the index follows these changes.
    const ages: number[] = [];
    for (let at = from; at < to; at += stepFiles) {
      addFiles(mount.path, at, Math.min(at + stepFiles, to));
      ages.push((JSON.parse(await cfs("admin", "index", "status")) as IndexStatusReply).index.ageMs);
    }
    if (from > 0) report(`the index was at most ${(Math.max(...ages) / 1000).toFixed(1)} s old while files were made`);
    await mount.umount();
    const [seconds, text] = await timed(() => cfs("admin", "index", "rebuild"));
    const { pid, failures, diskBytes } = (JSON.parse(text) as IndexStatusReply).index;
    const peakKiB = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
    report(
      `build for ${to} files: ${seconds.toFixed(2)} s, ${peakKiB >> 10} MiB of memory, ${diskBytes >> 20} MiB of disk, ${failures} failures`,
    );
    buildSeconds.push(seconds);
    mount = await cluster.mount();
  }
  report(`ten times the files take ${((buildSeconds[1] ?? 0) / (buildSeconds[0] ?? 0)).toFixed(1)} times as long`);

  const [duSeconds, duText] = await timed(() => run("du", "--summarize", "--bytes", mount.path));
  report(`du on a cold mount: ${duSeconds.toFixed(2)} s`);
  const { total } = JSON.parse(await cfs("du", mount.path)) as IndexUsageReply;
  if (total.files !== fileCount) throw new Error(`the index has ${total.files} files`);
  report(`bytes: ${Number.parseInt(duText)} by du, ${total.sizeBytes} by the index`);
  for (const words of [
    ["admin", "index", "status"],
    ["admin", "top-users"],
    ["du", mount.path],
  ]) {
    const all: number[] = [];
    while (all.length < 5) all.push((await timed(() => cfs(...words)))[0]);
    const median = all.toSorted((one, other) => one - other)[2] ?? 0;
    report(`cfs ${words.join(" ")}: ${median.toFixed(3)} s, ${(duSeconds / median).toFixed(0)} times as fast`);
  }
}

await measure(Number(process.argv[2] ?? 1_000_000));
