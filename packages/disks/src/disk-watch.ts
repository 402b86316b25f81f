/**
 * Keeps the record of the disks under the drives of a server or a pool, from sysfs and from the
 * file of the collector. It starts no program and opens no device.
 *
 * Invariant: a directory is traced to its file system only while it holds its drive. After an
 * unmount it lies on the system's disk, and nobody must be sent to pull that one.
 */
import { stat } from "node:fs/promises";
import { hostname } from "node:os";
import { isDeepStrictEqual } from "node:util";
import type { Disk, DriveDisks, NodeDisks } from "@cfs/api";
import { Serial, waitAtMost, wallMs } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { CollectorWatch } from "./collector-watch.ts";
import { plainText } from "./disk-records.ts";
import { followDisks, joinDisks, keptMs, lackingDisks } from "./last-known.ts";
import { readingsPath, readReadings, withReading } from "./readings.ts";
import { allDisks, disksOf, mountOf } from "./sysfs.ts";
import type { Mount } from "./sysfs.ts";

export interface DrivePlace {
  readonly driveId: string;
  readonly path: string;
  /** The raw device that has its data. The number is MAJOR:MINOR. */
  readonly device?: { readonly facts: { readonly number: string } } | null;
}

/** The folder of a drive with a raw device may lie on the system's disk, so the device counts. */
export async function mountOfDrive({ path, device }: Omit<DrivePlace, "driveId">, root: string): Promise<Mount | null> {
  return device ? { device: device.facts.number, type: "", source: "" } : mountOf(path, root);
}

/** Has the record over a restart. */
export interface DiskKeeper {
  /** Is called once, before the first look. */
  read(): Promise<void>;
  of(node: number): NodeDisks | undefined;
  set(record: NodeDisks): void;
}

export interface DiskWatchParts {
  /** The number of the node. */
  readonly self: number;
  /** The drives that are in service now. One that returns is a new object. */
  readonly open: () => readonly DrivePlace[];
  /** Also those that are out of service. */
  readonly members: () => readonly Omit<DrivePlace, "device">[];
  /** It may read the drive, and is called only when that has entered service. Never rejects. */
  readonly isInPlace: (drive: DrivePlace) => Promise<boolean>;
  readonly keeper: DiskKeeper;
  readonly root: string;
  readonly clock: Clock;
}

const scanMs = 60_000;
const waitMs = 1_000;
const leftDrivesMax = 32;

export class DiskWatch {
  readonly #parts: DiskWatchParts;
  readonly #mounts = new WeakMap<DrivePlace, Mount | null | "tracing">();
  readonly #scans = new Serial();
  readonly #collector = new CollectorWatch();
  #last: { readonly inputs: string; readonly dueMs: number } | null = null;

  constructor(parts: DiskWatchParts) {
    this.#parts = parts;
  }

  /** Reads sysfs if a drive or the file of the collector has changed, and once in a minute. */
  look(): Promise<void> {
    const { root, open, members, keeper, clock } = this.#parts;
    return this.#scans.run(async () => {
      if (this.#last === null) await keeper.read();
      for (const drive of [...open()]) if (!this.#mounts.has(drive)) await waitAtMost(clock, waitMs, this.#trace(drive));
      const file = await stat(readingsPath(root)).catch(() => null);
      const inputs = JSON.stringify([
        file?.ino,
        file?.mtimeMs,
        members().length,
        open().map((one) => [one.driveId, this.#mounts.get(one)]),
      ]);
      if (inputs === this.#last?.inputs && clock.monotonicMs() < this.#last.dueMs) return;
      this.#last = { inputs, dueMs: clock.monotonicMs() + scanMs };
      await this.#scan();
    });
  }

  async #trace(drive: DrivePlace): Promise<void> {
    this.#mounts.set(drive, "tracing");
    const mount = await mountOfDrive(drive, this.#parts.root);
    if (await this.#parts.isInPlace(drive)) this.#mounts.set(drive, mount);
    else this.#mounts.delete(drive);
  }

  async #scan(): Promise<void> {
    const { self: node, root, open, keeper, clock } = this.#parts;
    const [readings, before, nowMs, members] = [await readReadings(root), keeper.of(node), wallMs(clock), this.#parts.members()];
    let machine: Disk[] | undefined;
    const disksNow = async (driveId: string): Promise<Disk[]> => {
      const known = before?.drives.find((one) => one.driveId === driveId)?.disks ?? [];
      const drive = open().find((one) => one.driveId === driveId);
      const mount = drive && this.#mounts.get(drive);
      const below = typeof mount === "object" ? (await disksOf(mount, root)).map((one) => withReading(one, readings)) : null;
      if (lackingDisks(known, below ?? []).length > 0) machine ??= (await allDisks(root)).map((one) => withReading(one, readings));
      return below === null ? followDisks(known, machine ?? [], nowMs) : joinDisks(known, below, machine ?? [], nowMs);
    };
    // People pull a disk after its drive has left.
    const left = (before?.drives ?? [])
      .filter(({ driveId, disks }) => disks.length > 0 && !members.some((one) => one.driveId === driveId))
      .map((drive) => ({ ...drive, leftMs: drive.leftMs || nowMs }))
      .filter(({ leftMs }) => nowMs - leftMs < keptMs);
    const drives: DriveDisks[] = [];
    for (const { driveId, path } of members) drives.push({ driveId, path, disks: await disksNow(driveId), leftMs: 0 });
    const inUse = drives.flatMap(({ disks }) => disks);
    const collector = this.#collector.look(before?.collector, readings, inUse, clock.monotonicMs());
    for (const drive of left.slice(0, leftDrivesMax)) drives.push({ ...drive, disks: await disksNow(drive.driveId) });
    const host = plainText(hostname());
    if (host === before?.host && collector === before.collector && isDeepStrictEqual(drives, before.drives)) return;
    keeper.set({ node, version: Math.max(nowMs, (before?.version ?? 0) + 1), host, drives, ...(collector && { collector }) });
  }
}
