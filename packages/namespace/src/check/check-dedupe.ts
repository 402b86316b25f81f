/**
 * The index of chunks, the back references and the queue of deduplication. check-segments.ts finds
 * the extents that lack a back reference.
 */
import { isSameFingerprint } from "../dedupe/chunk-index.ts";
import { dedupeHeadCodec, indexEntryCodec, waitingFileCodec } from "../dedupe/dedupe-format.ts";
import type { BackReference } from "../dedupe/dedupe-records.ts";
import { decodeSegment } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { faultOfEntry, referenceRanges } from "../references/reference-faults.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, pagesIn, recordAt } from "./stream.ts";

export function reportBackReference(run: CheckRun, reference: BackReference, what: string): void {
  const { segment, ino, index } = reference;
  run.report("segment", segment, `its back reference to region ${ino}/${index} ${what}`, { kind: "backReference", ...reference });
}

function checkIndexEntry(run: CheckRun, entry: KvEntry): void {
  const [fingerprint, id] = [keys.parseFingerprintKey(entry.key), decodeOr(run, entry, indexEntryCodec.decode)];
  if (id === null) return;
  const chunk = recordAt(run, keys.segmentKey(id.segment), decodeSegment)?.chunks[id.chunkIndex];
  if (isSameFingerprint(chunk?.fingerprint, fingerprint)) return;
  const message = `the index names its chunk ${id.chunkIndex}, which is missing or has another fingerprint`;
  run.report("segment", id.segment, message, { kind: "indexEntry", ...fingerprint });
}

export async function checkDedupe(run: CheckRun): Promise<void> {
  for (const range of referenceRanges)
    for await (const page of pagesIn(run.kv, range))
      for (const { reference, message } of page.flatMap((entry) => faultOfEntry(run.kv, entry) ?? []))
        run.report("segment", reference.segment, message, { kind: "backReference", ...reference });
  const head = recordAt(run, keys.dedupeHeadKey, dedupeHeadCodec.decode);
  if (head === null) return;
  for await (const page of pagesIn(run.kv, keys.fingerprintRange)) for (const entry of page) checkIndexEntry(run, entry);
  let count = 0;
  for await (const page of pagesIn(run.kv, keys.waitingFileRange))
    count += page.filter((entry) => decodeOr(run, entry, waitingFileCodec.decode) !== null).length;
  if (count === head.waitingFiles) return;
  const message = `the sum is ${head.waitingFiles}, but a recount gives ${count}`;
  run.report("usage", "waitingFiles", message, { kind: "waitingFiles", delta: count - head.waitingFiles });
}
