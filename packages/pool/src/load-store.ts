/**
 * Reads the content files and the labels, and compares them with the configuration. It writes
 * nothing.
 *
 * Invariant: a pool does not start with metadata that is foreign or old, or with swapped drives.
 */
import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { type Clock, type Logger, rootInode } from "@cfs/core";
import { blankInode } from "@cfs/namespace";
import { Catalog, type DriveRecord } from "./catalog/catalog.ts";
import { ContentFile } from "./catalog/content-file.ts";
import { ContentFiles } from "./catalog/content-files.ts";
import { RecordReader } from "./catalog/records.ts";
import { type Config, contentPaths, parityName } from "./config.ts";
import { labelPathOf } from "./drives/drive.ts";
import { Drives } from "./drives/drives.ts";
import { type Label, readLabels } from "./drives/label.ts";
import { Mirror } from "./drives/mirror.ts";
import { PoolDisks } from "./drives/pool-disks.ts";
import { Space } from "./drives/space.ts";
import { Buffers } from "./parity/buffers.ts";
import { Recovery } from "./parity/recovery.ts";
import { RedoLog } from "./parity/redo-log.ts";
import { refusal } from "./refusal.ts";
import type { Store } from "./store.ts";

export interface Configured {
  readonly name: string;
  readonly path: string;
  readonly label: Label;
}

const withoutContent = "put a current content file back; without one, keep the files that are on the drives: cfs pool import --reset";

export function randomId(): string {
  return randomBytes(16).toString("hex");
}

export async function configuredDrives(config: Config): Promise<Configured[]> {
  const drives = [...config.data, ...config.parity.map((path, level) => [parityName(level), path] as const)];
  const labels = await readLabels(drives.map(([name, path]) => labelPathOf(name, path)));
  return drives.map(([name, path], index) => ({ name, path, label: labels[index] as Label }));
}

/** The names of the drives that are empty, unreadable or not mounted. */
export function withoutLabel(drives: readonly Configured[]): string {
  return drives.flatMap(({ name, label }) => (label.kind === "label" ? [] : [name])).join(", ");
}

/** The root is like that of the first drive. */
function newCatalog(config: Config, clock: Clock): Catalog {
  const catalog = new Catalog(randomId(), config.blockBytes);
  const { mode = 0o755, uid = 0, gid = 0 } = statSync([...config.data.values()][0] as string, { throwIfNoEntry: false }) ?? {};
  const { sec } = clock.wallTime();
  const times = { atimeSec: sec, mtimeSec: sec, ctimeSec: sec, birthSec: sec };
  catalog.tree.addInode(
    Object.assign(blankInode(rootInode, "directory"), { mode: mode & 0o7777, uid, gid, nlink: 2, parent: rootInode }, times),
  );
  return catalog;
}

function mustBeOnePool(files: readonly ContentFile[], drives: readonly Configured[]): void {
  const members = [
    ...drives.flatMap(({ path, label }) => (label.kind === "label" ? [{ path, poolId: label.pool }] : [])),
    ...files.filter(({ seq }) => seq > 0),
  ];
  const groups = [...Map.groupBy(members, ({ poolId }) => poolId).values()].sort((one, other) => other.length - one.length);
  const foreign = groups
    .slice(1)
    .flat()
    .map(({ path }) => path);
  if (foreign.length > 0)
    throw refusal("INVALID", `another pool owns ${foreign.join(", ")}`, "correct the configuration, or move that out of the way");
}

async function loadCatalog(config: Config, files: readonly ContentFile[], drives: readonly Configured[]): Promise<Catalog | null> {
  mustBeOnePool(files, drives);
  const newest = files.reduce((best, file) => (file.seq > best.seq ? file : best));
  const witness = drives.find(({ label }) => label.kind === "label" && (newest.seq === 0 || label.stamp > newest.seq));
  if (witness !== undefined) {
    const states = files.map(({ path, problem }) => `${path}: ${problem ?? "it is old or damaged"}`).join("; ");
    const missing = withoutLabel(drives);
    throw refusal(
      "CORRUPT",
      `no content file is as new as the drive ${witness.name} (${states})`,
      missing === "" ? withoutContent : `mount ${missing}; or ${withoutContent}`,
    );
  }
  if (newest.seq === 0) return null;
  const catalog = new Catalog(newest.poolId as string, config.blockBytes);
  const reader = new RecordReader(catalog);
  await newest.load((chunk) => reader.read(chunk));
  reader.finish();
  catalog.seq = newest.seq;
  for (const file of files) if (file.seq < newest.seq) file.problem ??= "it is old or damaged";
  const { blockBytes } = catalog.header;
  if (blockBytes !== config.blockBytes)
    throw refusal("INVALID", "the block size of a pool cannot change", `set it back: blocksize ${blockBytes / 1024}`);
  return catalog;
}

/** Refuses the path of one drive that holds another drive of the pool. */
export function mustNotBeSwapped(drives: Drives, { name, path, label }: Configured): void {
  const owner = drives.all.find(({ record }) => label.kind === "label" && record.id === label.id)?.record.name ?? name;
  if (owner !== name)
    throw refusal(
      "INVALID",
      `${path} is the drive ${owner}, and not ${name}`,
      "mount each disk at its own place, or correct the configuration",
    );
}

/** If two parts of a pool ran without each other, the higher commit number proves nothing. */
function mustNotHaveRunApart({ role, leftSeq, startSeq = 0 }: DriveRecord, { name, label }: Configured): void {
  if (role === "data" && label.kind === "label" && leftSeq !== null && label.stamp > Math.max(leftSeq, startSeq))
    throw refusal(
      "INVALID",
      `${name} and other drives of the pool were used without each other`,
      "mount the pool with only the drives that have your latest changes; then connect each other one and run: cfs pool rebuild DRIVE",
    );
}

export async function loadStore(config: Config, clock: Clock, logger: Logger): Promise<Store> {
  const configured = await configuredDrives(config);
  const files = contentPaths(config).map((path) => new ContentFile(path));
  await Promise.all(files.map((file) => file.scan()));
  const catalog = (await loadCatalog(config, files, configured)) ?? newCatalog(config, clock);
  const drives = new Drives(catalog, logger);
  for (const one of configured) {
    mustNotBeSwapped(drives, one);
    const drive = drives.all.find(({ record }) => record.name === one.name);
    if (drive === undefined) continue;
    drive.setPath(one.path);
    if (one.label.kind !== "label") drive.problem = one.label.problem;
    else drive.problem = one.label.id === drive.record.id ? null : "it was replaced by another drive";
    if (drive.isOnline) mustNotHaveRunApart(drive.record, one);
  }
  const space = new Space(catalog, drives, config);
  await space.measure();
  const content = new ContentFiles({ catalog, logger, drives }, files);
  const [mirror, recovery] = [new Mirror(catalog.tree, drives), new Recovery(catalog, drives, logger)];
  const disks = new PoolDisks({ config, drives, clock, logger });
  const redo = new RedoLog({ catalog, config, drives, space });
  return { config, clock, logger, catalog, content, drives, disks, mirror, space, recovery, redo, buffers: new Buffers() };
}
