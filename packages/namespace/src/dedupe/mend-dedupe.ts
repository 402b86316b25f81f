/** Repairs of what check-dedupe.ts finds. Entries and back references are judged anew. */
import { allExtents } from "../snapshots/region-versions.ts";
import { regionBytes } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";
import { isSameFingerprint } from "./chunk-index.ts";
import type { BackReference, Fingerprint } from "./dedupe-records.ts";

export type DedupeMend =
  | ({ readonly kind: "indexEntry" } & Fingerprint)
  | ({ readonly kind: "backReference" } & BackReference)
  | { readonly kind: "waitingFiles"; readonly delta: number };

export function mendDedupe(content: ContentState, item: DedupeMend): void {
  const { dedupe } = content;
  if (item.kind === "waitingFiles") return dedupe.changeHead({ waitingFiles: Math.max(0, dedupe.head.waitingFiles + item.delta) });
  if (item.kind === "backReference") {
    const isIndexed = content.segment(item.segment)?.isIndexed === true;
    const extents = isIndexed ? allExtents(content, item.ino, item.index * regionBytes, regionBytes, "chunk") : [];
    return dedupe.setExtentCount(item, extents.filter(({ source }) => source.kind === "chunk" && source.segment === item.segment).length);
  }
  const entry = dedupe.lookUp(item);
  if (entry !== null && !isSameFingerprint(content.segment(entry.segment)?.chunks[entry.chunkIndex]?.fingerprint, item))
    dedupe.setIndexEntry(item, null);
}
