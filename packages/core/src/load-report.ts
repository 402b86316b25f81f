/** What the programs on one mount have done since its last report. Plain data. */
export interface LoadCounts {
  readonly operations: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

export interface LoadRow extends LoadCounts {
  readonly uid: number;
  /** 0 in the list of users. */
  readonly ino: number;
}

/** The lists have only the heaviest rows. */
export interface LoadReport {
  /** 0 in the first report: the mount counts only from then on. */
  readonly elapsedMs: number;
  readonly total: LoadCounts;
  readonly users: readonly LoadRow[];
  readonly directories: readonly LoadRow[];
  /** Files whose directory the mount does not know. They are in no row of `directories`. */
  readonly strays: readonly LoadRow[];
  /** Reads and writes only. */
  readonly files: readonly LoadRow[];
}

const total = { operations: 0, readBytes: 0, writtenBytes: 0 };
export const noLoad: LoadReport = { elapsedMs: 0, total, users: [], directories: [], strays: [], files: [] };

/** Of each list. */
export const loadRowsMax = 32;

const bytesPerOperation = 64 << 10;

/** One number by which loads are ranked. */
export function weightOfLoad({ operations, readBytes, writtenBytes }: LoadCounts): number {
  return operations + (readBytes + writtenBytes) / bytesPerOperation;
}
