/** The steps that change nothing. None of them may cost more on a larger bed. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { CfsError, formatDuration } from "@cfs/core";
import { rulesVersionMax } from "@cfs/namespace";
import { costOf } from "./cost.ts";
import type { Cost } from "./cost.ts";
import { flat } from "./figures.ts";
import type { Figure } from "./figures.ts";
import { files } from "./layout.ts";
import type { SizeBed } from "./size-bed.ts";

const readCount = 500;

function flatFigures({ recordCount, memory }: Cost, name = "read"): Figure[] {
  return [{ name, unit: "records", value: recordCount, goal: flat }, memory];
}

/** A bed of old rules is read whole now, to get its keys and its first sweep. */
export async function firstStart(bed: SizeBed): Promise<Figure[]> {
  const isUpgrade = bed.layout.shape.rulesVersion < rulesVersionMax && !bed.options.serverFlags.includes("--hold-upgrade");
  const { recordCount, cpuSec, memory } = await costOf(bed, async () => {
    await bed.start();
    if (isUpgrade)
      await bed.until("raising the rules", async () => (await bed.call(adminService.upgradeShow, {})).rulesVersion === rulesVersionMax);
  });
  // The first sweep under the new rules waits for ten minutes, or for the next start.
  const sweep = isUpgrade ? await bed.stop("SIGTERM").then(() => costOf(bed, () => bed.start())) : null;
  return [
    {
      name: "read for a segment",
      unit: "records each",
      value: (recordCount + (sweep?.recordCount ?? 0)) / bed.layout.segmentCount,
      goal: flat,
    },
    { name: "CPU time", unit: "s", value: cpuSec + (sweep?.cpuSec ?? 0) },
    { ...memory, value: Math.max(memory.value, sweep?.memory.value ?? 0) },
  ];
}

export async function start(bed: SizeBed): Promise<Figure[]> {
  await bed.stop("SIGKILL");
  const cost = await costOf(bed, () => bed.start());
  return [...flatFigures(cost), { name: "CPU time", unit: "s", value: cost.cpuSec, goal: { ratioMax: 1.3 } }];
}

export async function status(bed: SizeBed): Promise<Figure[]> {
  return flatFigures(await costOf(bed, () => bed.call(adminService.status, {})));
}

export async function idle(bed: SizeBed, idleMs: number): Promise<Figure[]> {
  const beganMs = performance.now();
  const cost = await costOf(bed, () => bed.until("idle seconds", () => [Math.floor((performance.now() - beganMs) / 1000), idleMs / 1000]));
  return flatFigures(cost, `read in ${formatDuration(idleMs / 1000)}`);
}

/** Only on a cluster. */
export async function maintenance(bed: SizeBed): Promise<Figure[]> {
  const number = String(bed.servers.length);
  const cost = await costOf(bed, () => bed.cfs("admin", "maintenance", "start", number));
  await bed.cfs("admin", "maintenance", "stop", number);
  await bed.settle();
  return flatFigures(cost);
}

/** Only on a cluster. The coordinator is killed, and comes back. */
export async function failOver(bed: SizeBed): Promise<Figure[]> {
  const { nodes } = await bed.call(adminService.nodeList, {});
  const lost = bed.running.find(({ number }) => number === nodes.find(({ role }) => role === "ROLE_COORDINATES")?.number);
  if (lost === undefined) throw new CfsError("UNREACHABLE", "no server coordinates");
  const loss = await costOf(bed, () => lost.process.end("SIGKILL"));
  const { recordCount } = await costOf(bed, () => bed.start());
  return [...flatFigures(loss), { name: "read at the return", unit: "records", value: recordCount, goal: flat }];
}

/** The median, among small files that no cache of cfs has. */
export async function randomRead(bed: SizeBed): Promise<Figure[]> {
  const { layout, mountpoint } = bed;
  const albums = layout.albumsOf("kept");
  const times: number[] = [];
  await bed.mount();
  for (let count = 0; count < readCount; count++) {
    const number = (count * 2_654_435_761) % (albums.length * files.medium);
    const beganMs = performance.now();
    await readFile(join(mountpoint, layout.pathOf(albums[Math.floor(number / files.medium)] ?? 0, number % files.medium)));
    times.push(performance.now() - beganMs);
  }
  return [
    { name: "a random small file", unit: "µs", value: 1000 * (times.sort((one, other) => one - other)[readCount / 2] ?? 0), goal: flat },
  ];
}
