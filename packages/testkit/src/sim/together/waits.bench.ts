/** `pnpm sim:waits`: prints what a call waits for in each kind of work. */
import { parseArgs } from "node:util";

import {
  acrossShards,
  checkpoint,
  deepTree,
  freshTree,
  handOver,
  ingest,
  randomNames,
  sharedDirectory,
  sharedFile,
  syncedWrites,
} from "./kinds-of-work.ts";
import { WaitBed } from "./wait-bed.ts";
import type { Waits } from "./wait-bed.ts";

const kinds = { sharedFile, sharedDirectory, randomNames, handOver, freshTree, deepTree, ingest, acrossShards, syncedWrites, checkpoint };
const columns = ["roundTrips", "recalls", "releases", "commits", "timers", "simulatedMs", "requests", "writtenBytes"] as const;
const usage = `pnpm sim:waits [KIND…] [--mounts 4] [--servers 3] [--count CALLS] [--paths]\nkinds: ${Object.keys(kinds).join(" ")}`;

const text = { type: "string" } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { mounts: text, servers: text, count: text, paths: { type: "boolean" }, help: { type: "boolean" } },
});
const [mountCount = 4, serverCount = 3, count] = [values.mounts, values.servers, values.count].map((one) =>
  one ? Number(one) : undefined,
);
const isValid = mountCount >= 1 && serverCount >= 3 && (count ?? 1) >= 1 && positionals.every((name) => Object.hasOwn(kinds, name));
if (values.help === true || !isValid) {
  console.log(usage);
  process.exit(isValid ? 0 : 2);
}

function printRow(name: string, cells: readonly string[]): void {
  console.log(name.padEnd(24) + cells.map((cell) => cell.padStart(13)).join(""));
}

function printStep(name: string, waits: Waits): void {
  const figures = [...columns.map((column) => waits[column]), waits.sent["recall"] ?? 0];
  const cells = figures.map((figure) => figure.toFixed(figure < 100 ? 2 : 0));
  printRow(name, cells);
  if (values.paths !== true) return;
  const sent = Object.entries(waits.sent).map(([type, each]) => `${type} ${each.toFixed(2)}`);
  console.log(`  sent: ${sent.join(", ")}`);
  for (const [path, callCount] of waits.paths.slice(0, 6)) console.log(`  ${callCount} x ${path.slice(0, 500) || "no wait"}`);
}

const bed = await WaitBed.open({ mountCount, serverCount });
printRow(`${mountCount} mounts, ${serverCount} servers`, [...columns, "recallsSent"]);
for (const [name, work] of Object.entries(kinds)) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  const steps = await work(bed, count);
  if (Array.isArray(steps)) console.log(`${name}: the servers have ${steps.join(", ")} files`);
  else for (const [step, waits] of Object.entries<Waits>(steps)) printStep(`${name} ${step}`, waits);
}
