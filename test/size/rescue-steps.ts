/**
 * The tier, a salvage and a forced quorum on a bed. No bucket or target can take its file data, so
 * the tier gets the metadata, and the salvage ends early.
 */
import { existsSync } from "node:fs";
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { S3Server } from "@cfs/object-store/testing";
import { tail } from "@cfs/testkit";
import type { BedProcess } from "./bed-process.ts";
import { costOf, memoryFigure } from "./cost.ts";
import { flat } from "./figures.ts";
import type { Figure } from "./figures.ts";
import type { BedServer, SizeBed } from "./size-bed.ts";
import { mustBeClean, verifySamples } from "./story-steps.ts";

const salvagedCount = 100;

function figuresOf(child: BedProcess, name: string, beganMs: number): Figure[] {
  return [
    { name: `${name}: duration`, unit: "s", value: (performance.now() - beganMs) / 1000 },
    { ...memoryFigure(child.lookAtPeakBytes()), name: `${name}: peak memory` },
  ];
}

async function shutDown(bed: SizeBed): Promise<BedServer> {
  await bed.umount();
  await bed.stop("SIGTERM");
  return bed.servers[0] as BedServer;
}

export async function salvage(bed: SizeBed): Promise<Figure[]> {
  const [first, target] = [await shutDown(bed), join(bed.base, "salvaged")];
  const beganMs = performance.now();
  const child = bed.launch({ ...first, drives: bed.servers.flatMap(({ drives }) => drives) }, ["salvage", "--to", target]);
  let copied: RegExpExecArray[] = [];
  await bed.until("salvaging files", async () => {
    if (child.code !== null) throw child.failure;
    const paths = existsSync(target) ? await readdir(target, { recursive: true }) : [];
    copied = paths.map((path) => /^\w+\/s\d+\/a(\d+)\/f(\d+)$/.exec(path)).filter((match) => match !== null);
    return [copied.length, salvagedCount];
  });
  const figures = figuresOf(child, `the first ${salvagedCount} files`, beganMs);
  await child.end("SIGKILL");
  for (const [path, album, file] of copied) await bed.verify(Number(album), Number(file), join(target, path));
  await rm(target, { recursive: true });
  return figures;
}

/** All servers take part, so no data is lost. */
export async function forcedQuorum(bed: SizeBed): Promise<Figure[]> {
  const first = await shutDown(bed);
  const beganMs = performance.now();
  const launch = (server: BedServer, ...flags: string[]): BedProcess => bed.launch(server, ["repair", "--force-quorum", ...flags]);
  const helpers = bed.servers.slice(1).map((server) => launch(server, "--assist"));
  await bed.until("starting the other survivors", () =>
    helpers.every(({ logPath, code }) => tail(logPath, 5).includes(" waits on ") || code !== null),
  );
  const child = launch(first, "--yes", "--force");
  for (const one of [child, ...helpers]) await bed.finish("forcing a quorum", one);
  const figures = figuresOf(child, "repair", beganMs);
  await bed.start();
  await bed.settle();
  await mustBeClean(bed);
  await verifySamples(bed);
  return figures;
}

export async function tier(bed: SizeBed): Promise<Figure[]> {
  await using store = await S3Server.start();
  const bucket = [`s3://${store.bucket}/bed`, "--s3-endpoint", store.endpoint, "--key-file", join(bed.base, "tier.key")];
  await shutDown(bed);
  Object.assign(bed.environment, store.env);
  // With fuller drives, or with the usual ages, the tier would upload terabytes.
  bed.driveBytes *= 2;
  await bed.start();
  await bed.settle();
  const { recordCount, memory } = await costOf(bed, async () => {
    await bed.cfs("admin", "tier", "set", "--s3", ...bucket, "--mode", "tiered", "--age", "36500d", "--snapshot-age", "0");
    await bed.until("the first recovery point", async () => ((await bed.call(adminService.tierStatus, {})).tier?.setCount ?? 0) > 0, 1_000);
  });
  await shutDown(bed);
  const restart = await costOf(bed, () => bed.start());
  const first = await shutDown(bed);
  const [drive, beganMs] = [join(bed.base, "restored"), performance.now()];
  await mkdir(drive, { mode: 0o700 });
  const child = bed.launch({ ...first, drives: [drive] }, [
    "repair",
    "--from-s3",
    ...bucket,
    "--force",
    "--listen",
    `127.0.0.1:${first.port}`,
  ]);
  // Code 3: files lack their data.
  await bed.finish("restoring from the bucket", child, [0, 3]);
  // The bucket goes with this step.
  bed.isSpent = true;
  return [
    { name: "first upload: read for a segment", unit: "records each", value: recordCount / bed.layout.segmentCount, goal: flat },
    memory,
    { name: "read by a start", unit: "records", value: restart.recordCount, goal: flat },
    ...figuresOf(child, "restore", beganMs),
  ];
}
