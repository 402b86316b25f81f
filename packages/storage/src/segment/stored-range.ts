/** Bytes that were read from segments: a list of views, whose memory the reader releases. */
import { CfsError } from "@cfs/core";

export interface StoredRange {
  readonly parts: readonly Uint8Array[];
  release(): void;
}

/** The ranges one after the other. If one fails, the others are released. */
export function joinRanges(pending: readonly Promise<StoredRange>[]): Promise<StoredRange> {
  if (pending.length === 1) return pending[0] as Promise<StoredRange>;
  return Promise.allSettled(pending).then((results) => {
    const ranges = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    const release = (): void => {
      for (const range of ranges) range.release();
    };
    const failed = results.find((result) => result.status === "rejected");
    if (failed === undefined) return { parts: ranges.flatMap((range) => range.parts), release };
    release();
    throw CfsError.from(failed.reason);
  });
}

/** The part [begin, begin+length) of a list of views. */
export function cutViews(parts: readonly Uint8Array[], beginBytes: number, lengthBytes: number): Uint8Array[] {
  const views: Uint8Array[] = [];
  let at = 0;
  for (const part of parts) {
    const begin = Math.max(beginBytes - at, 0);
    const end = Math.min(beginBytes + lengthBytes - at, part.length);
    if (begin < end) views.push(part.subarray(begin, end));
    at += part.length;
  }
  return views;
}
