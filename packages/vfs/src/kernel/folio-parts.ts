/**
 * Divides the drop of the pages between two locks, when a lock can cover more than its request.
 *
 * No request tells how large its folio is. But a folio has a power of two as its size, and is
 * aligned to that. So a part with these two properties lies wholly inside the locked folio, which
 * is not valid, or wholly outside. Its drop may end at a lock. Pure.
 */

export interface FolioPart {
  readonly offsetBytes: number;
  /** 0 means to the end. */
  readonly lengthBytes: number;
  readonly lane: "apart" | "unlessLocked";
}

/** Both ends are those of pages, or `endBytes` is Infinity. */
export function partsBetweenLocks(beginBytes: number, endBytes: number, folioBytesMax: number): FolioPart[] {
  const parts: FolioPart[] = [];
  for (let offsetBytes = beginBytes; offsetBytes < endBytes;) {
    let lengthBytes = folioBytesMax;
    while (offsetBytes % lengthBytes !== 0 || offsetBytes + lengthBytes > endBytes) lengthBytes /= 2;
    const isBesideLock = lengthBytes < folioBytesMax;
    if (!isBesideLock) lengthBytes = Math.floor((endBytes - offsetBytes) / folioBytesMax) * folioBytesMax;
    parts.push({ offsetBytes, lengthBytes: lengthBytes === Infinity ? 0 : lengthBytes, lane: isBesideLock ? "unlessLocked" : "apart" });
    offsetBytes += lengthBytes;
  }
  return parts;
}
