/**
 * What the records of segments, and the lists and sums made of them, add to the balances.
 * check-extents.ts adds the other side.
 */
import type { SegmentId } from "@cfs/core";
import { isCandidate, liveBytesOf } from "../content/accounting.ts";
import { fragmentHeaderBytes } from "../content/segments.ts";
import { backReferenceCodec } from "../dedupe/dedupe-format.ts";
import type { BackReference } from "../dedupe/dedupe-records.ts";
import { lists } from "../derived/derivations.ts";
import { covers, passCodec, sumCodec } from "../derived/derived-format.ts";
import { SumTally } from "../derived/sum-tally.ts";
import { decodeSegment } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import { decodeOrNull, homesCodec } from "../references/reference-format.ts";
import { rulesWithReferences } from "../rules-version.ts";
import type { Segment } from "../state/records.ts";
import { hashOfKey } from "./balance.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, eachRecord, Follower, pagesIn, shortPage } from "./stream.ts";
import type { Stage } from "./stream.ts";

/** A back reference takes the number of its region, and has an inode as its detail. */
const termKinds = { fault: -1, refs: -2, bytes: -3, candidate: -4 } as const;

/** Nothing cancels this term, so the segment gets a second look. */
export function suspectSegment({ terms }: CheckRun, id: SegmentId): void {
  terms.segments.add(id, termKinds.fault, 0, 1);
}

export function addChunkUse({ terms }: CheckRun, id: SegmentId, chunkIndex: number, refs: number, bytes: number): void {
  terms.segments.add(id, termKinds.refs, chunkIndex, refs);
  terms.segments.add(id, termKinds.bytes, chunkIndex, bytes);
}

export function addBackReference({ terms }: CheckRun, { segment, ino, index }: BackReference, extentCount: number): void {
  terms.segments.add(segment, index, ino, extentCount);
}

/** Newer rules derive that list. */
export function hasCandidateKeys({ superblock }: CheckRun): boolean {
  return superblock.rulesVersion < rulesWithReferences;
}

function addSegment(run: CheckRun, segment: Segment): void {
  const [{ counts }, { id, chunks }] = [run, segment];
  let liveBytes = 0;
  let storedBytes = 0;
  chunks.forEach((chunk, index) => {
    storedBytes += chunk.storedBytes;
    liveBytes += liveBytesOf(chunk);
    addChunkUse(run, id, index, -chunk.refs, -chunk.extentBytes);
  });
  if (segment.liveBytes !== liveBytes || id >= run.superblock.nextSegment) suspectSegment(run, id);
  if (hasCandidateKeys(run) && isCandidate(liveBytes, storedBytes)) run.terms.segments.add(id, termKinds.candidate, 0, 1);
  counts.segments += 1;
  // As the record says, because its repair moves the sum along.
  counts.segmentLiveBytes += segment.liveBytes;
  counts.segmentStoredBytes += storedBytes;
  counts.fragmentBytes += segment.places.length * (segment.fragmentBytes + fragmentHeaderBytes);
}

function addSum({ terms }: CheckRun, key: KvKey, amounts: readonly number[], sign: number): void {
  const id = hashOfKey(key);
  amounts.forEach((amount, at) => terms.derived.add(id, 1, at, sign * amount));
}

async function* addSegments(run: CheckRun, from: KvKey): AsyncGenerator<KvKey> {
  const pass = decodeOrNull(passCodec, run.kv.get(keys.derivedPassKey));
  const homes = await Follower.open(run.kv, { ...keys.homesRange, begin: keys.homesRange.begin + from.slice(1) });
  const checkHomes = async (upTo: number, existing: ReadonlySet<number>): Promise<void> => {
    for (let id; homes.entry !== undefined && (id = keys.segmentOfKey(homes.entry.key)) <= upTo;) {
      if (!existing.has(id) || decodeOrNull(homesCodec, homes.entry.value) === null) suspectSegment(run, id);
      if (!homes.step()) await homes.turnPage();
    }
  };
  for await (const page of pagesIn(run.kv, { ...keys.kindRange("S"), begin: from || "S" }, 2 * shortPage)) {
    const tally = new SumTally();
    for (const entry of page) {
      const segment = decodeOr(run, entry, decodeSegment);
      if (segment !== null) addSegment(run, segment);
      if (segment === null || !covers(pass, segment.id)) continue;
      tally.add(segment);
      for (const { keysOf } of lists) for (const key of keysOf(segment)) run.terms.derived.add(hashOfKey(key), 0, 0, 1);
    }
    for (const [key, amounts] of tally.sums) addSum(run, key, amounts, 1);
    const last = (page.at(-1) as KvEntry).key;
    await checkHomes(keys.segmentOfKey(last), new Set(page.map(({ key }) => keys.segmentOfKey(key))));
    yield keys.keyAfter(last);
  }
  await checkHomes(Infinity, new Set());
}

export const segmentStages: readonly Stage[] = [
  addSegments,
  eachRecord(keys.backReferenceRange, (run, { key, value }) => {
    const [reference, count] = [keys.parseBackReferenceKey(key), decodeOrNull(backReferenceCodec, value)];
    if (count === null) suspectSegment(run, reference.segment);
    else addBackReference(run, reference, -count);
  }),
  eachRecord(keys.kindRange("G"), (run, { key }) => {
    if (hasCandidateKeys(run)) run.terms.segments.add(keys.segmentOfKey(key), termKinds.candidate, 0, -1);
  }),
];

export const derivedStages: readonly Stage[] = [
  ...[...new Set(lists.map(({ letter }) => letter))].map((letter) =>
    eachRecord(keys.kindRange(letter), (run, { key }) => run.terms.derived.add(hashOfKey(key), 0, 0, -1)),
  ),
  eachRecord(keys.sumRange, (run, { key, value }) => addSum(run, key, sumCodec.decode(value).amounts, -1)),
];
