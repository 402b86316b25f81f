/**
 * How much room there is: measured on the drives of all nodes, explained in bytes of user data.
 *
 * Drives of a node that share a file system (directories on one disk) share its free space: each
 * counts its part. The reserve of each drive is kept for deletes, compaction, metadata and rebuild:
 * new data gets NO_SPACE before it is touched.
 *
 * What is prepared on a drive (the unused end of its container, log files that wait for their next
 * use) counts as free: writes use the one, and the other is given back when the drive has little
 * left. Measured every second; in between, what is written is taken off.
 */
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { forOutage, usualBytes } from "@cfs/storage";
import type { PlacedDrive } from "@cfs/storage";

/** What statfs(2) says of the file system under a drive. */
export interface DriveSpace {
  /** In the table of drives. */
  readonly drive: number;
  readonly node: number;
  /** Which file system: drives of a node with the same number share it. */
  readonly device: number;
  readonly totalBytes: number;
  readonly freeBytes: number;
}

type FileSystemSpace = Omit<DriveSpace, "drive" | "node">;

export interface DriveRoom extends DriveSpace {
  /** Used on the file system, but ready for new data. */
  readonly preparedBytes: number;
  readonly host?: PlacedDrive["host"];
  /** The failure domain of its node. */
  readonly domain?: string | undefined;
  /** The drive takes no new data. */
  readonly isLeaving?: boolean;
  readonly safetyLimit?: PlacedDrive["safetyLimit"];
  /** The drives that the cluster should have, missing ones too. */
  readonly memberCount?: number;
}

export interface CapacityReport {
  /** Raw bytes on the drives, each file system counted once. */
  readonly rawTotalBytes: number;
  /** Prepared bytes are free. */
  readonly rawFreeBytes: number;
  readonly preparedBytes: number;
  readonly reserveBytes: number;
  /** User data that still fits before the reserve is touched. */
  readonly availableBytes: number;
  /** User data that would fit if the reserve were used too. */
  readonly freeBytes: number;
  /** The same with half of the reserve, which writes get that a mount has already confirmed. */
  readonly lendableBytes: number;
  /** User data that would fit if the drives were empty. */
  readonly emptyBytes: number;
  /** A drive of the cluster was not measured, so the figures may rise again by themselves. */
  readonly isAnyMissing: boolean;
  /** Free bytes with what is prepared. */
  readonly drives: readonly (DriveSpace & { readonly reserveBytes: number })[];
}

const reserveShare = 0.02;
const reserveBytesMin = 1 << 30;
/** What is promised needs room for tables, headers and padding too when it is written. */
const promisedOverhead = 1 / 32;
/** A small test drive keeps at most this share back. */
const reserveShareMax = 0.1;

export function reserveOf(totalBytes: number): number {
  return Math.min(Math.max(totalBytes * reserveShare, reserveBytesMin), totalBytes * reserveShareMax);
}

const logFileBytesMin = 4 << 20;
/** A start reads all copies of the last file, and fills a new one with zeros. */
const logFileBytesMax = 32 << 20;
const logFileShareMax = 1 / 32;

/**
 * A power of two, so small that the files which are in use, ready and spare stay a small part of
 * the smallest drive.
 */
export function logFileBytes(spaces: readonly (FileSystemSpace & { readonly folder?: FileSystemSpace })[]): number {
  const { drives } = computeCapacity(spaces.map((space, drive) => ({ ...(space.folder ?? space), drive, node: 1, preparedBytes: 0 })));
  const smallest = Math.min(...drives.map(({ totalBytes }) => totalBytes));
  let bytes = logFileBytesMax;
  while (bytes > logFileBytesMin && bytes > smallest * logFileShareMax) bytes /= 2;
  return bytes;
}

const ballastBytesMin = 16 << 20;
const ballastReserveShareMax = 0.5;

/**
 * Of the reserve of one drive, what is kept as ballast: enough for log and state to go on for a
 * while, a log file at least where drives are large.
 */
export function ballastBytes(fileBytes: number, reserveBytes: number): number {
  return Math.floor(Math.min(Math.max(fileBytes, ballastBytesMin), reserveBytes * ballastReserveShareMax));
}

/** The arithmetic, apart from the measuring. */
export function computeCapacity(spaces: readonly DriveRoom[]): CapacityReport {
  const sharers = new Map<string, number>();
  const deviceOf = ({ node, device }: DriveSpace): string => `${node}/${device}`;
  for (const space of spaces) sharers.set(deviceOf(space), (sharers.get(deviceOf(space)) ?? 0) + 1);
  const byDevice = new Map(spaces.map((space) => [deviceOf(space), space]));
  const preparedBytes = spaces.reduce((sum, space) => sum + space.preparedBytes, 0);
  let rawTotalBytes = 0;
  let rawFreeBytes = preparedBytes;
  for (const { totalBytes, freeBytes } of byDevice.values()) {
    rawTotalBytes += totalBytes;
    rawFreeBytes += freeBytes;
  }
  let reserveBytes = 0;
  const drives = spaces.map((space) => {
    const share = sharers.get(deviceOf(space)) ?? 1;
    const totalBytes = space.totalBytes / share;
    const freeBytes = space.freeBytes / share + space.preparedBytes;
    const reserve = reserveOf(space.totalBytes) / share;
    reserveBytes += reserve;
    return {
      drive: space.drive,
      node: space.node,
      device: space.device,
      totalBytes: Math.floor(totalBytes),
      freeBytes: Math.floor(freeBytes),
      reserveBytes: Math.floor(reserve),
    };
  });
  const memberCount = spaces[0]?.memberCount;
  const isAnyMissing = memberCount !== undefined && spaces.length < memberCount;
  const fitting = (bytesOf: (drive: CapacityReport["drives"][number]) => number): number => {
    const free = drives.map((one, at) => ({
      index: one.drive,
      node: one.node,
      host: spaces[at]?.host,
      domain: spaces[at]?.domain,
      safetyLimit: spaces[at]?.safetyLimit,
      weight: one.totalBytes,
      bytes: bytesOf(one),
    }));
    const staying = free.filter((_, at) => spaces[at]?.isLeaving !== true);
    return Math.max(usualBytes(staying, memberCount), isAnyMissing ? usualBytes(forOutage(staying, memberCount)) : 0);
  };
  return {
    rawTotalBytes,
    rawFreeBytes,
    preparedBytes,
    reserveBytes: Math.floor(reserveBytes),
    availableBytes: fitting((drive) => Math.max(0, drive.freeBytes - drive.reserveBytes)),
    freeBytes: fitting((drive) => drive.freeBytes),
    lendableBytes: fitting((drive) => Math.max(0, drive.freeBytes - drive.reserveBytes / 2)),
    emptyBytes: fitting((drive) => drive.totalBytes - drive.reserveBytes),
    isAnyMissing,
    drives,
  };
}

export interface CapacityParts {
  /** The drives of all nodes. */
  readonly measure: () => Promise<readonly DriveRoom[]>;
  /**
   * User bytes that fallocate has set aside and nobody has written yet: they are no longer there
   * for others.
   */
  readonly promisedBytes: () => number;
  /** While space is plenty and little is written, only one in so many measurements is made. */
  readonly idleStride?: () => number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A drive has plenty of space while so many reserves are free. */
const plentyReserves = 4;
const littleBytes = 16 << 20;

export class Capacity {
  readonly #parts: CapacityParts;
  readonly #measurements: Periodic;
  #report: CapacityReport;
  /** User bytes written since the report. */
  #spentBytes = 0;
  #skippedCount = 0;
  #refreshing: Promise<void> | null = null;

  private constructor(parts: CapacityParts, report: CapacityReport, intervalMs: number) {
    this.#parts = parts;
    this.#report = report;
    this.#measurements = new Periodic(parts, { intervalMs, failure: "measuring the drives failed" }, () => this.#look());
  }

  async #look(): Promise<void> {
    const isCalm = this.#spentBytes < littleBytes && this.#report.drives.every((one) => one.freeBytes > plentyReserves * one.reserveBytes);
    if (isCalm && ++this.#skippedCount < (this.#parts.idleStride?.() ?? 1)) return;
    this.#skippedCount = 0;
    await this.refresh();
  }

  static async open(parts: CapacityParts, intervalMs = 1_000): Promise<Capacity> {
    const capacity = new Capacity(parts, computeCapacity([]), intervalMs);
    await capacity.refresh();
    capacity.#measurements.start();
    return capacity;
  }

  get report(): CapacityReport {
    return this.#report;
  }

  /** User data that still fits. */
  get availableBytes(): number {
    return this.#leftOf(this.#report.availableBytes);
  }

  /** The same with half of the reserve. */
  get lendableBytes(): number {
    return this.#leftOf(this.#report.lendableBytes);
  }

  #leftOf(measuredBytes: number): number {
    const promisedBytes = Math.ceil(this.#parts.promisedBytes() * (1 + promisedOverhead));
    return Math.max(0, measuredBytes - this.#spentBytes - promisedBytes);
  }

  /** User data is being written: it counts until the drives are measured again, uncompressed. */
  spend(bytes: number): void {
    this.#spentBytes += bytes;
  }

  /**
   * So little is left that what was taken off may matter: measuring tells how much it was in truth.
   */
  get isVague(): boolean {
    return this.#spentBytes > 0 && this.#spentBytes > this.availableBytes;
  }

  /** Measures now; who comes while that is under way gets its result. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  async #refresh(): Promise<void> {
    const spentBefore = this.#spentBytes;
    this.#report = computeCapacity(await this.#parts.measure());
    this.#spentBytes -= spentBefore;
  }

  close(): Promise<void> {
    return this.#measurements.close();
  }
}
