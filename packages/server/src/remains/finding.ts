/** One line of the report of a salvage or a repair. Commands print these fields with `--json`. */
export interface Finding {
  /**
   * incomplete: some of its bytes are gone. lost: a name without anything behind it. nameless: it
   * is there under another name. attributes: the target has refused one. note: about no one file.
   */
  readonly kind: "incomplete" | "lost" | "nameless" | "attributes" | "note";
  /** From the root of the file system. */
  readonly path?: string;
  readonly reason: string;
  readonly sizeBytes?: number;
  readonly missingBytes?: number;
  /** The last one also covers all that a long list leaves out. */
  readonly missingRanges?: readonly (readonly [beginBytes: number, endBytes: number])[];
  /** Where a salvage has put the rest, from its target. */
  readonly savedAs?: string;
}

export type FindingCounts = Record<Finding["kind"], number>;

export function noFindings(): FindingCounts {
  return { incomplete: 0, lost: 0, nameless: 0, attributes: 0, note: 0 };
}

const rangesMax = 10_000;

/** Collects the missing ranges of one file, which come in order. */
export class Gaps {
  missingBytes = 0;
  readonly missingRanges: [number, number][] = [];

  add(beginBytes: number, endBytes: number): void {
    if (endBytes <= beginBytes) return;
    const last = this.missingRanges.at(-1);
    this.missingBytes += endBytes - beginBytes;
    if (last !== undefined && (last[1] === beginBytes || this.missingRanges.length === rangesMax)) last[1] = endBytes;
    else this.missingRanges.push([beginBytes, endBytes]);
  }
}
