/**
 * What fsck stores for a mark of an origin whose record is lost.
 *
 * Invariant: no repair takes a mark away. A file would read as zeros, and a directory look whole.
 */
import { markValue } from "../keep/cache-marks.ts";
import { originMarkCodec } from "./origin-format.ts";
import { localName, originName, originTopName, unlistedName, writableName } from "./origin-marks.ts";

/**
 * Null for any other attribute. No origin has the id 0 and no object this ETag. So a read of a hole
 * fails, and the next listing replaces the file.
 */
export function standInFor(name: string): Uint8Array | null {
  if (name === originName) return originMarkCodec.encode({ id: 0, key: "", etag: "", serial: 0 });
  return [originTopName, unlistedName, writableName, localName].includes(name) ? markValue : null;
}
