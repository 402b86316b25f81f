/**
 * The disks under the drives of a pool. `CONFIG.known-disks` has their last known values, in the
 * format of a server's disks.json.
 *
 * Invariant: it wakes no disk and keeps none awake. It reads a label only when the drive has just
 * entered service. The configuration may lie on a disk that sleeps, so new figures alone are
 * written only at the stop.
 */
import type { Disk, DriveDisks, NodeDisks } from "@cfs/api";
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { decodeNodeDisks, disksRoot, DiskWatch, encodeNodeDisks, textOf, withoutFigures } from "@cfs/disks";
import type { DrivePlace } from "@cfs/disks";
import type { Config } from "../config.ts";
import { replaceFile } from "../replace-file.ts";
import { directoryOf, type Drive } from "./drive.ts";
import type { Drives } from "./drives.ts";
import { readLabel } from "./label.ts";

export interface PoolDisksParts {
  readonly config: Config;
  readonly drives: Drives;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** `cfs status` waits 5 s for a pool. */
const waitMs = 3_000;

const placeOf = ({ record, path }: Drive): DrivePlace => ({ driveId: record.id, path: path && directoryOf(record.name, path) });

export class PoolDisks {
  readonly #parts: PoolDisksParts;
  readonly #file: string;
  readonly #watch: DiskWatch;
  /** Of the drives in service. A drive that returns on another device gets a new one. */
  #places = new Map<string, DrivePlace>();
  #record: NodeDisks | undefined;
  #saved: NodeDisks | undefined;

  constructor(parts: PoolDisksParts) {
    const { config, drives, clock } = parts;
    this.#parts = parts;
    this.#file = `${config.path}.known-disks`;
    this.#watch = new DiskWatch({
      self: 0,
      open: () => this.#open(),
      members: () => drives.all.map(placeOf),
      isInPlace: (place) => this.#isInPlace(place),
      keeper: { read: () => this.#read(), of: () => this.#record, set: (record) => void (this.#record = record) },
      root: disksRoot(),
      clock,
    });
  }

  #open(): DrivePlace[] {
    const places = this.#parts.drives.online.map((drive) => {
      const key = `${drive.record.id} ${drive.device} ${drive.path}`;
      return [key, this.#places.get(key) ?? placeOf(drive)] as const;
    });
    this.#places = new Map(places);
    return [...this.#places.values()];
  }

  async #isInPlace({ driveId }: DrivePlace): Promise<boolean> {
    const drive = this.#parts.drives.online.find(({ record }) => record.id === driveId);
    const label = drive && (await readLabel(drive.labelPath));
    return label?.kind === "label" && label.id === driveId;
  }

  async #read(): Promise<void> {
    [this.#record] = decodeNodeDisks(await textOf(this.#file));
    this.#saved = this.#record;
  }

  of({ record }: Drive): readonly Disk[] {
    return this.#record?.drives.find(({ driveId }) => driveId === record.id)?.disks ?? [];
  }

  /** The drives that were replaced or drained lately. */
  get left(): readonly DriveDisks[] {
    return this.#record?.drives.filter(({ leftMs }) => leftMs > 0) ?? [];
  }

  get isUnwatched(): boolean {
    return this.#record?.collector === "stopped";
  }

  /** It changes with all that a problem says about a disk. */
  get summary(): string {
    return withoutFigures(this.#record);
  }

  /** It writes nothing. */
  look(): Promise<void> {
    return waitAtMost(this.#parts.clock, waitMs, this.#watch.look());
  }

  /** The file has only hints, so this never rejects or waits long. */
  async save(what: "changes" | "figures"): Promise<void> {
    const [record, saved] = [this.#record, this.#saved];
    if (record === undefined || record === saved || (what === "changes" && this.summary === withoutFigures(saved))) return;
    if (saved === undefined && record.drives.every(({ disks }) => disks.length === 0)) return;
    this.#saved = record;
    const writing = replaceFile(this.#file, encodeNodeDisks([record])).catch((reason: unknown) => {
      this.#parts.logger.warn("a file cannot be written", { path: this.#file, reason: CfsError.from(reason).text });
    });
    await waitAtMost(this.#parts.clock, waitMs, writing);
  }
}
