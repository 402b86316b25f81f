/**
 * Keeps the record of the disks under the drives of this node, from sysfs and from the file of the
 * collector. It starts no program and opens no device.
 *
 * Invariant: a directory is traced to its file system only while it holds its drive. After an
 * unmount it lies on the system's disk, and nobody must be sent to pull that one.
 */
import { stat } from "node:fs/promises";
import { hostname } from "node:os";
import { isDeepStrictEqual } from "node:util";
import type { Disk, DiskLightReply, DiskLightRequest, DriveDisks } from "@cfs/api";
import { disksToPull } from "@cfs/api/disk-texts";
import { CfsError, Periodic, Serial, waitAtMost, wallMs } from "@cfs/core";
import { plainText } from "./disk-records.ts";
import { DiskRegistry, isInPlace } from "./disk-registry.ts";
import type { DiskRegistryParts, DrivePlace } from "./disk-registry.ts";
import { followDisks, joinDisks, keptMs, lackingDisks } from "./last-known.ts";
import { readingsPath, readReadings, withReading } from "./readings.ts";
import { switchLight } from "./slot-lights.ts";
import { allDisks, disksOf, mountOf } from "./sysfs.ts";
import type { Mount } from "./sysfs.ts";

export interface OwnDisksParts extends DiskRegistryParts {
  /** Also those that are out of service. */
  readonly members: () => readonly DrivePlace[];
  readonly root: string;
}

const lookMs = 3_000;
const scanMs = 60_000;
const waitMs = 1_000;
const leftDrivesMax = 32;

export class OwnDisks {
  readonly registry: DiskRegistry;
  readonly #parts: OwnDisksParts;
  readonly #mounts = new WeakMap<DrivePlace, Mount | null | "tracing">();
  readonly #looks: Periodic;
  readonly #scans = new Serial();
  readonly #switches = new Serial();
  #last: { readonly inputs: string; readonly dueMs: number } | null = null;

  constructor(parts: OwnDisksParts) {
    this.#parts = parts;
    this.registry = new DiskRegistry(parts);
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "looking at the disks failed" }, async () => {
      await this.look();
      await this.registry.save();
    });
  }

  /** Waits a moment, so that the first warning about a missing drive names its disk. */
  async start(): Promise<void> {
    await waitAtMost(this.#parts.clock, waitMs, this.look());
    this.#looks.start(0);
  }

  /** Reads sysfs if a drive or the file of the collector has changed, and once in a minute. */
  look(): Promise<void> {
    const { root, open, members, clock } = this.#parts;
    return this.#scans.run(async () => {
      if (this.#last === null) await this.registry.read();
      for (const drive of [...open]) if (!this.#mounts.has(drive)) await waitAtMost(clock, waitMs, this.#trace(drive));
      const file = await stat(readingsPath(root)).catch(() => null);
      const inputs = JSON.stringify([file?.ino, file?.mtimeMs, members().length, open.map((one) => [one.driveId, this.#mounts.get(one)])]);
      if (inputs === this.#last?.inputs && clock.monotonicMs() < this.#last.dueMs) return;
      this.#last = { inputs, dueMs: clock.monotonicMs() + scanMs };
      await this.#scan();
    });
  }

  async #trace(drive: DrivePlace): Promise<void> {
    this.#mounts.set(drive, "tracing");
    const mount = await mountOf(drive.path, this.#parts.root);
    if (await isInPlace(drive)) this.#mounts.set(drive, mount);
    else this.#mounts.delete(drive);
  }

  async #scan(): Promise<void> {
    const { self: node, root, open, clock } = this.#parts;
    const [readings, before, nowMs, members] = [await readReadings(root), this.registry.of(node), wallMs(clock), this.#parts.members()];
    let machine: Disk[] | undefined;
    const disksNow = async (driveId: string): Promise<Disk[]> => {
      const [known, drive] = [this.registry.disksOf({ node, driveId }), open.find((one) => one.driveId === driveId)];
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
    for (const drive of left.slice(0, leftDrivesMax)) drives.push({ ...drive, disks: await disksNow(drive.driveId) });
    const host = plainText(hostname());
    if (host === before?.host && isDeepStrictEqual(drives, before.drives)) return;
    this.registry.set({ node, version: Math.max(nowMs, (before?.version ?? 0) + 1), host, drives });
  }

  async light({ drive: driveId, isOn, serial }: DiskLightRequest): Promise<DiskLightReply> {
    const { self: node, root, clock } = this.#parts;
    const named = this.registry.disksOf({ node, driveId }).filter((disk) => serial === undefined || disk.serial === serial);
    const disks = (isOn ? disksToPull(named) : named).filter(({ enclosure }) => enclosure !== "");
    if (disks.length === 0)
      throw new CfsError(
        "NOT_SUPPORTED",
        `the disk of drive ${driveId.slice(0, 8)} is in no enclosure that the kernel knows, so it has no light`,
        {
          details: { next: `find it by its serial number: cfs admin drive locate ${driveId.slice(0, 8)}` },
        },
      );
    const present = this.registry.of(node)?.drives.flatMap((drive) => drive.disks.filter(({ goneMs }) => goneMs === 0)) ?? [];
    const heir = present.find((one) =>
      disks.some(({ goneMs, enclosure, slot }) => goneMs > 0 && enclosure === one.enclosure && slot === one.slot),
    );
    if (isOn && heir !== undefined)
      throw new CfsError("INVALID", `that disk was pulled already, and its slot has the disk ${heir.serial} now`);
    await this.#switches.run(async () => {
      for (const disk of disks) await switchLight(disk, isOn, root, clock);
    });
    return { disks };
  }

  close(): Promise<void> {
    const saved = this.#looks.close().then(() => this.registry.flush());
    return waitAtMost(this.#parts.clock, waitMs, saved);
  }
}
