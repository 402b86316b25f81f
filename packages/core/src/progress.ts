/** How far long work has come. Plain data: commands print these fields with `--json`. */
export interface Progress {
  readonly doneBytes: number;
  readonly remainingBytes: number;
  readonly totalBytes: number;
  /** The mean since the work began. */
  readonly bytesPerSecond: number;
  /** Null as long as nothing has moved. */
  readonly remainingMs: number | null;
}

export function progressOf(doneBytes: number, remainingBytes: number, elapsedMs: number): Progress {
  return atRate(doneBytes, Math.max(0, remainingBytes), Math.round((doneBytes * 1000) / Math.max(1, elapsedMs)));
}

/** Of parts that work at the same time. */
export function jointProgress(parts: readonly Progress[]): Progress {
  const sum = (field: "doneBytes" | "remainingBytes" | "bytesPerSecond"): number => parts.reduce((all, part) => all + part[field], 0);
  return atRate(sum("doneBytes"), sum("remainingBytes"), sum("bytesPerSecond"));
}

function atRate(doneBytes: number, remainingBytes: number, bytesPerSecond: number): Progress {
  const remainingMs = bytesPerSecond === 0 ? null : Math.round((remainingBytes * 1000) / bytesPerSecond);
  return { doneBytes, remainingBytes, totalBytes: doneBytes + remainingBytes, bytesPerSecond, remainingMs };
}
