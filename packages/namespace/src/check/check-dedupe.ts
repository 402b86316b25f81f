/** The index of chunks and the queue of deduplication. */
import { isSameFingerprint } from "../dedupe/chunk-index.ts";
import { dedupeHeadCodec, indexEntryCodec, waitingFileCodec } from "../dedupe/dedupe-format.ts";
import { decodeSegment } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, eachPage, eachRecord, prepareReads, recordAt, shortPage } from "./stream.ts";
import type { Stage } from "./stream.ts";

/** A chunk need not be in the index, so no balance can compare the two. */
async function checkIndex(run: CheckRun, page: readonly KvEntry[]): Promise<void> {
  const entries = page.flatMap((entry) => {
    const id = decodeOr(run, entry, indexEntryCodec.decode);
    return id === null ? [] : { ...id, fingerprint: keys.parseFingerprintKey(entry.key) };
  });
  const wanted = entries.map(({ segment }) => keys.segmentKey(segment));
  await prepareReads(run.kv, wanted);
  for (const { segment, chunkIndex, fingerprint } of entries) {
    const chunk = recordAt(run, keys.segmentKey(segment), decodeSegment)?.chunks[chunkIndex];
    if (isSameFingerprint(chunk?.fingerprint, fingerprint)) continue;
    const message = `the index names its chunk ${chunkIndex}, which is missing or has another fingerprint`;
    run.report("segment", segment, message, { kind: "indexEntry", ...fingerprint });
  }
}

export const dedupeStages: readonly Stage[] = [
  eachPage(keys.fingerprintRange, checkIndex, shortPage),
  eachRecord(keys.waitingFileRange, (run, entry) => {
    if (decodeOr(run, entry, waitingFileCodec.decode) !== null) run.counts.waitingFiles++;
  }),
];

export function checkDedupeSums(run: CheckRun): void {
  const [head, count] = [recordAt(run, keys.dedupeHeadKey, dedupeHeadCodec.decode), run.counts.waitingFiles];
  if (head === null || count === head.waitingFiles) return;
  const message = `the sum is ${head.waitingFiles}, but a recount gives ${count}`;
  run.report("usage", "waitingFiles", message, { kind: "waitingFiles", delta: count - head.waitingFiles });
}
