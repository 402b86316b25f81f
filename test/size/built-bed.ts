/**
 * A bed that no server has touched yet: FOLDER/built has the drives without their containers, and
 * FOLDER/bed.json says that they are complete. Each run begins with a clone.
 */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { assert, CfsError } from "@cfs/core";
import { rulesVersionMax, rulesVersionMin } from "@cfs/namespace";
import { freePort } from "@cfs/testkit";
import { cloneTree, generate } from "./generator.ts";
import { makeContainers } from "./hollow-drive.ts";
import type { Shape } from "./layout.ts";
import { SizeBed } from "./size-bed.ts";
import type { BedIdentity, BedOptions } from "./size-bed.ts";

export interface BuiltBed extends BedIdentity {
  readonly folder: string;
  readonly recordCount: number;
  readonly stateBytes: number;
  /** Of the generator alone. */
  readonly cpuSec: number;
}

async function makeEmpty(bed: SizeBed): Promise<void> {
  const { servers, layout } = bed;
  await bed.start(servers.slice(0, 1), ["start", "--shards", String(layout.shape.shardCount)]);
  for (const server of servers.slice(1)) await bed.start([server], ["join", "--seed", `127.0.0.1:${servers[0]?.port}`]);
  if (servers.length > 1) {
    const line = /"all shards have their replicas".*"voters":"\d,\d,\d"/;
    await bed.until("spreading the shards", () => bed.running.some(({ process }) => line.test(readFileSync(process.logPath, "utf8"))));
    await bed.settle();
  }
  await bed.stop("SIGTERM");
}

async function build(shape: Shape, options: BedOptions): Promise<BuiltBed> {
  const { folder, progress } = options;
  const ports = await Promise.all(Array.from({ length: shape.serverCount }, () => freePort()));
  const serverFlags = shape.rulesVersion < rulesVersionMax ? ["--hold-upgrade"] : [];
  await using bed = new SizeBed({ shape, ports, clusterId: null }, { ...options, serverFlags });
  await makeEmpty(bed);
  const before = process.cpuUsage();
  const drives = bed.servers.map((server) => server.drives);
  const { superblock, ...sizes } = await generate(bed.layout, drives, join(bed.base, "bulk"), progress);
  const { user, system } = process.cpuUsage(before);
  for (const { index, id } of superblock.drives)
    assert(readFileSync(`${bed.drives[index]}/identity.json`, "utf8").includes(id), "the table has the drives in the order of --data");
  rmSync(join(folder, "built"), { recursive: true, force: true });
  renameSync(join(bed.base, "drives"), join(folder, "built"));
  return { shape, ports, clusterId: superblock.clusterId, folder, ...sizes, cpuSec: (user + system) / 1e6 };
}

/** Builds it, unless the folder has it already. */
export async function builtBed(shape: Shape, options: BedOptions): Promise<BuiltBed> {
  const path = join(options.folder, "bed.json");
  if (!existsSync(path)) writeFileSync(path, JSON.stringify(await build(shape, options)));
  const built = JSON.parse(readFileSync(path, "utf8")) as BuiltBed;
  if (built.folder === options.folder && isDeepStrictEqual(built.shape, shape)) return built;
  throw new CfsError("INVALID", `the bed in ${options.folder} was moved, or has another size; delete it`);
}

/** Its servers do not run yet. */
export function cloneBed(built: BuiltBed, options: BedOptions): SizeBed {
  const bed = new SizeBed(built, options);
  cloneTree(join(built.folder, "built"), join(bed.base, "drives"));
  for (const [index, path] of bed.drives.entries()) {
    options.progress.show("making the containers of drives", index, bed.drives.length - 1);
    makeContainers(path, bed.layout.slotCountOf(index), built.shape.rulesVersion > rulesVersionMin);
  }
  return bed;
}
