/**
 * Each extent fits its chunk, and its segment knows of it. This is the only part of the pass that
 * needs records out of their order. It gathers the extents of many regions, and reads each of their
 * segments once.
 *
 * It reports nothing about segments. A fault upsets their balance, and check-segments.ts names it.
 */
import { slicesOf } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { decodeRegion, decodeSegment } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import type { KvEntry, KvKey, KvReader } from "../kv/ordered-kv.ts";
import { hasHome } from "../references/homes.ts";
import type { Homes } from "../references/homes.ts";
import { decodeOrNull, homesCodec, referencePassCodec } from "../references/reference-format.ts";
import { refersBack } from "../references/reference-state.ts";
import { marksCodec } from "../snapshots/snapshot-format.ts";
import { regionBytes } from "../state/records.ts";
import type { ChunkRecord, ExtentSource, Segment } from "../state/records.ts";
import { oldEntry } from "./all-regions.ts";
import type { CheckRun } from "./check.ts";
import { addBackReference, addChunkUse, suspectSegment } from "./segment-terms.ts";
import { decodeOr, Follower, prepareReads, shortPage } from "./stream.ts";

interface Use {
  readonly ino: InodeNumber;
  readonly index: number;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly source: ExtentSource & { readonly kind: "chunk" };
}

/** A chunk that is not shared lies at one place of one file, so its extents follow each other. */
interface OpenChunk {
  readonly segment: SegmentId;
  /** Of the last region that the chunk can reach. */
  readonly lastKey: KvKey;
  missingCount: number;
}

/** `ids` ascend. Files of one time have neighbouring segments, and a scan of those is cheaper. */
async function recordsOf(kv: KvReader, ids: readonly SegmentId[], keyOf: (id: SegmentId) => KvKey): Promise<Map<SegmentId, KvEntry>> {
  const [first, last] = [ids[0] as SegmentId, ids.at(-1) as SegmentId];
  const byId = (entries: readonly KvEntry[]) => new Map(entries.map((entry) => [keys.segmentOfKey(entry.key), entry]));
  if (last - first < 2 * ids.length)
    return byId(await kv.scan({ begin: keyOf(first), end: keys.keyAfter(keyOf(last)), limit: 2 * ids.length }));
  const wanted = ids.map(keyOf);
  await prepareReads(kv, wanted);
  return byId(wanted.map((key) => ({ key, value: kv.get(key) })).filter((entry): entry is KvEntry => entry.value !== null));
}

class ExtentBatch {
  readonly #run: CheckRun;
  readonly #areUsersKnown: boolean;
  readonly #uses = new Map<SegmentId, Use[]>();
  readonly #open = new Map<string, OpenChunk>();
  count = 0;

  constructor(run: CheckRun) {
    this.#run = run;
    this.#areUsersKnown = decodeOrNull(referencePassCodec, run.kv.get(keys.referencePassKey)) === "ended";
  }

  add(entry: KvEntry): void {
    const { ino, index } = keys.parseRegionKey(entry.key);
    for (const { offsetBytes, lengthBytes, source } of decodeOr(this.#run, entry, decodeRegion)?.extents ?? []) {
      this.count++;
      if (source.kind !== "chunk") continue;
      const use = { ino, index, offsetBytes, lengthBytes, source };
      if (this.#uses.get(source.segment)?.push(use) === undefined) this.#uses.set(source.segment, [use]);
    }
  }

  addVersions(marks: KvEntry): void {
    for (const { cut } of decodeOr(this.#run, marks, marksCodec.decode) ?? []) {
      const key = keys.versionKey(cut, marks.key.slice(1));
      const value = this.#run.kv.get(key);
      const old = value && oldEntry(this.#run, { key, value });
      if (old !== null) this.add(old);
    }
  }

  /** All regions before `next` were added. False if a chunk waits for later ones. */
  async finish(next: KvKey): Promise<boolean> {
    const run = this.#run;
    const sorted = [...this.#uses].sort(([one], [other]) => one - other);
    for (const slice of slicesOf(sorted, 2 * shortPage)) {
      const ids = slice.map(([id]) => id);
      const records = await recordsOf(run.kv, ids, keys.segmentKey);
      const homes = this.#areUsersKnown ? await recordsOf(run.kv, ids, keys.homesKey) : null;
      for (const [id, uses] of slice) {
        const entry = records.get(id);
        const segment = entry && decodeOr(run, entry, decodeSegment);
        if (segment?.id === id) this.#check(segment, decodeOrNull(homesCodec, homes?.get(id)?.value ?? null), uses);
        else suspectSegment(run, id);
      }
    }
    this.#uses.clear();
    this.count = 0;
    for (const [name, { segment, lastKey }] of this.#open) if (lastKey < next && this.#open.delete(name)) suspectSegment(run, segment);
    return this.#open.size === 0;
  }

  #check(segment: Segment, homes: Homes | null, uses: readonly Use[]): void {
    const [run, { id }] = [this.#run, segment];
    if (this.#areUsersKnown && homes === null) suspectSegment(run, id);
    let last: Use | undefined;
    let isReferred = false;
    for (const use of uses) {
      const { ino, index, lengthBytes, source } = use;
      const chunk = segment.chunks[source.chunkIndex];
      if (chunk === undefined || source.rawOffsetBytes + lengthBytes > chunk.rawBytes) return suspectSegment(run, id);
      addChunkUse(run, id, source.chunkIndex, 1, lengthBytes);
      if (chunk.refs > 1 && !segment.isShared) this.#place(use, chunk);
      const reference = { segment: id, ino, index };
      if (last?.ino !== ino || last.index !== index) {
        // A home may have a back reference too.
        const isNeeded = segment.isIndexed === true || (homes !== null && !hasHome(homes, use));
        isReferred = isNeeded || (refersBack(segment) && run.kv.get(keys.backReferenceKey(reference)) !== null);
      }
      if (isReferred) addBackReference(run, reference, 1);
      last = use;
    }
  }

  #place({ ino, index, offsetBytes, source }: Use, { refs, rawBytes }: ChunkRecord): void {
    const endBytes = index * regionBytes + offsetBytes - source.rawOffsetBytes + rawBytes;
    const name = `${source.segment} ${source.chunkIndex} ${ino} ${endBytes}`;
    const open = this.#open.get(name);
    if (open === undefined) {
      const lastKey = keys.regionKey(ino, Math.floor((endBytes - 1) / regionBytes));
      this.#open.set(name, { segment: source.segment, lastKey, missingCount: refs - 1 });
    } else if (--open.missingCount === 0) this.#open.delete(name);
  }
}

export async function* checkExtents(run: CheckRun, from: KvKey): AsyncGenerator<KvKey> {
  const [begin, { end }] = [from || "E", keys.kindRange("E")];
  const regions = await Follower.open(run.kv, { begin, end });
  const marks = await Follower.open(run.kv, { begin: keys.marksKey(begin), end: keys.marksKey(end) }, shortPage);
  const batch = new ExtentBatch(run);
  for (let lastIno = 0; ;) {
    const [live, versioned] = [regions.entry?.key ?? end, marks.entry?.key.slice(1) ?? end];
    const key = live < versioned ? live : versioned;
    if (key === end) break;
    const ino = keys.ownerOfKey(key);
    // Between two files no chunk is open.
    const isDue = batch.count >= run.limits.recordsPerStep * (ino === lastIno ? 2 : 1);
    if (isDue && (await batch.finish(key))) yield key;
    lastIno = ino;
    if (key === live) batch.add(regions.entry as KvEntry);
    if (key === versioned) batch.addVersions(marks.entry as KvEntry);
    if (key === live && !regions.step()) await regions.turnPage();
    if (key === versioned && !marks.step()) await marks.turnPage();
  }
  await batch.finish(end);
}
