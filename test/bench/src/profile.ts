/** Profiles the whole machine with `perf`, and prints where its CPU time goes. It needs root. */
import { execFileSync, spawn } from "node:child_process";
import { mkdtempDisposableSync, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { kinds, ProfileSums } from "./profile-sums.ts";
import type { Row } from "./profile-sums.ts";

const usage = `Adds up the CPU time of the whole machine by role, thread and kind of code, in ms.

    test/bench/profile [--seconds 10] [--netns NAME] [--top 20] [--json]

--netns counts only the processes of that network namespace. --top also names the busiest functions
of each thread. Those of JavaScript have names if cfs runs with NODE_OPTIONS=--perf-basic-prof.`;

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "10" },
    netns: { type: "string" },
    top: { type: "string", default: "0" },
    json: { type: "boolean" },
    help: { type: "boolean" },
  },
});

/** Of the processes that run now. */
function readRoles(): Map<number, string> {
  const { netns } = values;
  const pids = netns === undefined ? readdirSync("/proc") : execFileSync("ip", ["netns", "pids", netns], { encoding: "utf8" }).split("\n");
  return new Map(pids.filter((pid) => /^\d+$/.test(pid)).map((pid) => [Number(pid), roleOf(pid)]));
}

function roleOf(pid: string): string {
  try {
    const line = readFileSync(`/proc/${pid}/cmdline`, "utf8");
    return /\0(server|gateway|mount)\0/.exec(line)?.[1] ?? (line.includes("mount/src/worker-main") ? "mount" : "other");
  } catch {
    // It has just ended.
    return "other";
  }
}

async function record(seconds: number): Promise<Row[]> {
  using folder = mkdtempDisposableSync(join(tmpdir(), "cfs-profile-"));
  const [file, roles] = [join(folder.path, "samples"), readRoles()];
  // One sample is one ms. Virtual machines often lack the counter of cycles.
  execFileSync("perf", ["record", "-qaN", "-e", "cpu-clock", "-c", "1000000", "-o", file, "sleep", `${seconds}`], { stdio: "inherit" });
  const sums = new ProfileSums((pid) => roles.get(pid) ?? (values.netns === undefined ? "other" : null));
  const script = spawn("perf", ["script", "-i", file, "-F", "comm,pid,tid,ip,sym,dso"], { stdio: ["ignore", "pipe", "inherit"] });
  for await (const line of createInterface(script.stdout)) sums.add(line);
  return sums.rows;
}

function topOf({ symbols }: Row): [string, number][] {
  return [...symbols].toSorted((one, other) => other[1] - one[1]).slice(0, Number(values.top));
}

function print(rows: readonly Row[]): void {
  const printCells = (cells: readonly (string | number)[]): void => console.log(`| ${cells.join(" | ")} |`);
  const large = rows.filter(({ count }) => count * 100 >= (rows[0]?.count ?? 0));
  printCells(["role", "thread", "all", ...kinds]);
  console.log(`${"|---".repeat(3 + kinds.length)}|`);
  for (const row of large) printCells([row.role, row.thread, row.count, ...kinds.map((kind) => row.kinds[kind] ?? 0)]);
  console.log();
  for (const [role, own] of Map.groupBy(rows, (row) => row.role)) {
    const sum = (of: (row: Row) => number): number => own.reduce((before, row) => before + of(row), 0);
    const [allMs, collectorMs] = [sum((row) => row.count), sum((row) => row.kinds["collector"] ?? 0)];
    console.log(`${role}: ${allMs} ms, ${Math.round((100 * collectorMs) / allMs)} % in the collector`);
  }
  for (const row of large.filter((one) => topOf(one).length > 0)) {
    console.log(`\n${row.role}, ${row.thread}`);
    for (const [symbol, count] of topOf(row)) console.log(`${count}`.padStart(7), symbol.slice(0, 140));
  }
}

if (values.help === true) console.log(usage);
else if (!(Number(values.seconds) > 0 && Number(values.seconds) <= 600 && Number(values.top) >= 0)) {
  console.error(`--seconds must be above 0 and at most 600, and --top a count.\n\n${usage}`);
  process.exitCode = 2;
} else {
  const rows = await record(Number(values.seconds));
  if (values.json === true) console.log(JSON.stringify(rows.map((row) => ({ ...row, symbols: topOf(row) }))));
  else print(rows);
}
