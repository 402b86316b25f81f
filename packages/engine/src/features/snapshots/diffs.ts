/** Compares a snapshot with another one or with the live tree, over the shards of all nodes. */
import { CfsError, isDraftPath, pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { historyPage, isModified, listChangedRecords, listChangedSpans, live, shardOf } from "@cfs/namespace";
import type { ChangedPage, ChangedRecord, CutPair, History, Snapshot, SpanPage, VersionId } from "@cfs/namespace";
import { shownName } from "../../shards/views/paths.ts";
import { withoutDrafts } from "../drafts/without-drafts.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { likenessOf, marksOf } from "./likeness.ts";
import type { InodeMarks } from "./likeness.ts";
import { TreeDiff } from "./tree-diff.ts";
import type { PathChange } from "./tree-diff.ts";
import { directoryOrNull } from "../../shards/views/view-paths.ts";
import { ViewTree } from "../../shards/views/view-tree.ts";
import type { Views } from "../../shards/views/views.ts";

export interface DiffsParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly clock: Clock;
}

export interface DiffBatch {
  readonly changes: readonly PathChange[];
  /** Versions and names so far. */
  readonly readCount: number;
}

interface DiffCalls {
  changedRecords(shard: number, cuts: CutPair, after: VersionId | null): Promise<ChangedPage>;
  changedSpans(ino: InodeNumber, cuts: CutPair, from: number): Promise<SpanPage>;
  isModified(ino: InodeNumber, cuts: CutPair): Promise<boolean>;
  inodeMarks(cut: number, ino: InodeNumber, offsetBytes: number): InodeMarks | null;
}

const versionsPerPage = 256;
const batchBytes = 1 << 16;
const batchReadCount = 10_000;
/** What a change costs in a message, without its paths. */
const changeBytes = 32;

export class Diffs {
  readonly #parts: DiffsParts;
  readonly #callsOf: CallsOf<DiffCalls>;

  constructor(parts: DiffsParts) {
    const { shards } = parts;
    this.#parts = parts;
    this.#callsOf = shards.offer<DiffCalls>({
      changedRecords: (shard, cuts, after) => listChangedRecords(shards.at(shard).state, cuts, after, versionsPerPage),
      changedSpans: (ino, cuts, from) => listChangedSpans(shards.ofInode(ino).state, ino, cuts, from),
      isModified: (ino, cuts) => isModified(shards.ofInode(ino).state, ino, cuts),
      inodeMarks: (cut, ino, offsetBytes) => marksOf(shards.ofInode(ino).state.at(cut), shardOf(ino, shards.count), ino, offsetBytes),
    });
  }

  get history(): History {
    const { shards, views } = this.#parts;
    return {
      changes: (cuts, from) =>
        historyPage(shards.count, from, ({ shard, after }) =>
          this.#callsOf.ofShard(shard).changedRecords(shard, { ...cuts, withDirectoryTimes: true }, after),
        ),
      spans: (ino, cuts, from) => this.#callsOf.ofInode(ino).changedSpans(ino, cuts, from),
      homes: (cut, inos) => Promise.all(inos.map(async (ino) => (await views.inode(cut, ino))?.home ?? null)),
    };
  }

  /**
   * What leads from `first` to `second`, or to the live tree, below the directory of `first`.
   * Either may be the older one. The live tree may change meanwhile.
   */
  async *between(first: Snapshot, second: Snapshot | null, signal: AbortSignal): AsyncGenerator<DiffBatch, void, void> {
    const { clock } = this.#parts;
    const views = withoutDrafts(this.#parts.views);
    const from = new ViewTree(views, first.cut, first.root);
    const to = new ViewTree(views, second?.cut ?? live, await this.#rootIn(second, first));
    const isBackward = to.cut !== live && to.cut < from.cut;
    const cuts = isBackward ? { older: to.cut, newer: from.cut } : { older: from.cut, newer: to.cut };
    let readCount = 0;
    const onRead = async (count: number): Promise<void> => {
      readCount += count;
      // A timer takes a millisecond, and most shards have no change.
      if (count > 0) await pause(clock, 0);
      signal.throwIfAborted();
    };
    const marksIn = ({ cut }: ViewTree, ino: InodeNumber, offsetBytes: number): Promise<InodeMarks | null> =>
      this.#callsOf.ofInode(ino).inodeMarks(cut, ino, offsetBytes);
    const diff = new TreeDiff({
      views,
      from,
      to,
      records: this.#records(cuts, isBackward, onRead),
      isModified: (ino) => this.#callsOf.ofInode(ino).isModified(ino, cuts),
      compare: (older, newer) =>
        likenessOf(async (offsetBytes) => {
          if (offsetBytes > 0) await onRead(1);
          return Promise.all([marksIn(from, older, offsetBytes), marksIn(to, newer, offsetBytes)]);
        }),
      onWalked: onRead,
    });
    let [changes, bytes, toldCount]: [PathChange[], number, number] = [[], 0, 0];
    for await (const change of diff.changes()) {
      // Views have the uploads of a bucket.
      if (isDraftPath(change.path)) continue;
      changes.push(change);
      bytes += changeBytes + change.path.length + (change.oldPath?.length ?? 0);
      if (bytes < batchBytes && readCount < toldCount + batchReadCount) continue;
      yield { changes, readCount };
      [changes, bytes, toldCount] = [[], 0, readCount];
    }
    yield { changes, readCount };
  }

  /** The same directory, wherever it is. If it does not exist, the one that has its path. */
  async #rootIn(second: Snapshot | null, first: Snapshot): Promise<InodeNumber | null> {
    const { views } = this.#parts;
    const cut = second?.cut ?? live;
    const root = ((await views.inode(cut, first.root))?.nlink ?? 0) > 0 ? first.root : await directoryOrNull(views, cut, first.path);
    if (second === null || (root !== null && (await views.placeOf(root, [second])).inside.length > 0)) return root;
    if (root === null && `${first.path}/`.startsWith(second.path.replace(/\/?$/, "/"))) return null;
    const text = `the snapshot ${second.name} of ${shownName(second.path)} does not show ${shownName(first.path)}`;
    throw new CfsError("INVALID", text, { details: { next: "name the snapshot of the inner directory first, or choose another one" } });
  }

  async *#records(cuts: CutPair, isBackward: boolean, onRead: (count: number) => Promise<void>): AsyncGenerator<ChangedRecord> {
    for (let shard = 0; shard < this.#parts.shards.count; shard++) {
      let after: VersionId | null = null;
      do {
        const page: ChangedPage = await this.#callsOf.ofShard(shard).changedRecords(shard, cuts, after);
        await onRead(page.readCount);
        for (const one of page.records) yield isBackward && one.kind === "name" ? { ...one, older: one.newer, newer: one.older } : one;
        after = page.last;
      } while (after !== null);
    }
  }
}
