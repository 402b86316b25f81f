/** Repairs of what check-dedupe.ts finds. Entries and back references are judged anew. */
import type { ContentState } from "../state/state.ts";
import { isSameFingerprint } from "./chunk-index.ts";
import type { BackReference, Fingerprint } from "./dedupe-records.ts";

export type DedupeMend =
  | ({ readonly kind: "indexEntry" } & Fingerprint)
  | ({ readonly kind: "backReference" } & BackReference)
  | { readonly kind: "waitingFiles"; readonly delta: number };

export function mendDedupe(content: ContentState, item: DedupeMend): void {
  const { dedupe, references } = content;
  if (item.kind === "waitingFiles") return dedupe.changeHead({ waitingFiles: Math.max(0, dedupe.head.waitingFiles + item.delta) });
  if (item.kind === "backReference") {
    if (references.areKept) return references.mend(item);
    const isIndexed = content.segment(item.segment)?.isIndexed === true;
    return references.setExtentCount(item, isIndexed ? (references.recount(item).get(item.segment) ?? 0) : 0);
  }
  const entry = dedupe.lookUp(item);
  if (entry !== null && !isSameFingerprint(content.segment(entry.segment)?.chunks[entry.chunkIndex]?.fingerprint, item))
    dedupe.setIndexEntry(item, null);
}
