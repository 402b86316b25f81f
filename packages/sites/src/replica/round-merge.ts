/**
 * Applies a round of the other site, one item after the other. Pages, bytes and records are fetched
 * ahead. After a crash it goes on from the cursor.
 */
import { CfsError, inParallel, RecentMap, rootInode, shownText } from "@cfs/core";
import type { ErrorCode, InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import { markOf } from "@cfs/vfs";
import { nullOn, smallBytesMax } from "./contents.ts";
import { Edit } from "./edit.ts";
import { dataBytesOf, pageShape } from "./item-format.ts";
import type { Item, Loser, Place, Put } from "./item-format.ts";
import { undoContent } from "./merge-content.ts";
import { mergeDrop, sweepAside } from "./merge-drop.ts";
import { PutMerge } from "./merge-put.ts";
import { Merge } from "./merge.ts";
import { failureOf } from "./message-format.ts";
import type { Failure, ItemRef } from "./message-format.ts";
import { isSameTime, msOf, mtimeOf } from "./nodes.ts";
import { mustGoOn } from "./peer.ts";
import type { Ask } from "./peer.ts";
import { decode, encode } from "./shape-format.ts";
import { SharedTree } from "./shared-tree.ts";
import type { Site } from "./site.ts";
import { receiptShape } from "./state-format.ts";
import type { Outcome } from "./state-format.ts";
import { fact, pageCountOf } from "./store.ts";
import { TheirFile } from "./their-file.ts";

interface Page {
  readonly bytes: Uint8Array;
  readonly items: readonly Item[];
}

const pagesAhead = 6;
const checkpointMs = 2_000;
const itemsPerTurn = 64;
const triesMax = 8;
/** A program has come between a look and a change. */
const races: readonly ErrorCode[] = ["AGAIN", "STALE_HANDLE", "NOT_EMPTY"];
/** They concern one file, so the round goes on without it. */
const refusals: readonly ErrorCode[] = [
  "QUOTA",
  "NO_SPACE",
  "NOT_PERMITTED",
  "CROSS_DEVICE",
  "TOO_MANY_LINKS",
  "BUSY",
  "NO_DATA",
  "INVALID",
  "AGAIN",
];

async function againOnRace<Result>(work: () => Promise<Result>): Promise<Result> {
  for (let tries = 1; tries < triesMax; tries++) {
    const result = await work().catch(nullOn(...races));
    if (result !== null) return result;
  }
  return work();
}

function shownPath(bytes: string): string {
  return shownText(Buffer.from(bytes.slice(-1_000), "latin1").toString());
}

export class RoundMerge {
  readonly #merge: Merge;
  readonly #signal: AbortSignal;
  readonly #isResumed: boolean;
  readonly #wanted = new RecentMap<InodeNumber, true>(16_384);
  #problem: Failure | null;

  constructor(site: Site, ask: Ask, signal: AbortSignal, isResumed: boolean) {
    this.#merge = new Merge(site, ask);
    this.#signal = signal;
    this.#isResumed = isResumed;
    this.#problem = site.store.cursor.donePages === 0 ? null : site.store.cursor.problem;
  }

  async run(): Promise<void> {
    const { store, ports, counts, decisions } = this.#merge.site;
    const pageCount = pageCountOf(store.cursor.offer);
    const coming: Promise<Page>[] = [];
    let { donePages, doneBytes, owesAnswer } = store.cursor;
    let savedMs = ports.clock.monotonicMs();
    const save = async (): Promise<void> => {
      await store.save({ donePages, doneBytes, owesAnswer, problem: donePages === 0 ? store.cursor.problem : this.#problem });
      savedMs = ports.clock.monotonicMs();
    };
    if (donePages === 0) await store.received.clear();
    for (counts.doneBytes = doneBytes; donePages < pageCount; donePages++, doneBytes = counts.doneBytes) {
      while (coming.length < Math.min(pagesAhead, pageCount - donePages))
        coming.push(this.#fetch(donePages + coming.length, coming.at(-1)));
      const { bytes, items } = await (coming.shift() as Promise<Page>);
      const outcomes: Outcome[] = [];
      for (const [index, item] of items.entries()) {
        mustGoOn(this.#signal);
        if (index % itemsPerTurn === 0) await ports.turn();
        if (ports.clock.monotonicMs() > savedMs + checkpointMs) await save();
        const afterBytes = counts.doneBytes + ("spans" in item ? dataBytesOf(item.spans) : 0);
        const outcome = await this.#apply(item, { type: "item", page: donePages, index });
        outcomes.push(outcome);
        owesAnswer ||= outcome !== "same";
        counts.doneBytes = Math.min(afterBytes, store.cursor.offer.dataBytes);
        if (outcome === "taken") counts.receivedEntries++;
      }
      await store.received.put(donePages, encode(receiptShape, { page: bytes, outcomes }));
    }
    if (owesAnswer && this.#merge.site.settings.role !== "source") {
      await save();
      await this.#tidy();
    }
    if (this.#merge.base !== null) await decisions.sweep(this.#merge.base);
    await store.save({ phase: "holding", owesAnswer, problem: this.#problem });
  }

  #fetch(page: number, previous: Promise<Page> | undefined): Promise<Page> {
    const { ask, site, downloads } = this.#merge;
    const fetched = Promise.all([ask<"page">({ type: "page", page }), previous]).then(async ([bytes]) => {
      const items = decode(pageShape, bytes).map((item) => ("node" in item ? { ...item, node: site.ids.inward(item.node) } : item));
      const needs: boolean[] = [];
      await inParallel(items.entries(), 32, async ([index, item]) => (needs[index] = await this.#lookAhead(item)));
      downloads.want(
        items.flatMap((item, index) => {
          if (!("spans" in item) || needs[index] !== true || this.#wanted.get(item.ino)) return [];
          this.#wanted.set(item.ino, true);
          return [{ file: { type: "item", page, index } as const, spans: item.spans }];
        }),
      );
      return { bytes, items };
    });
    // An error of an earlier page ends the round first.
    fetched.catch(() => undefined);
    return fetched;
  }

  /** Fills the caches, and guesses whether the bytes of the item will be needed. */
  async #lookAhead(item: Item): Promise<boolean> {
    const { store, base, now, site } = this.#merge;
    if (site.settings.role === "source") return false;
    if (item.type === "loser") return !(await site.conflicts.has(item.name));
    if (item.type !== "put" && item.type !== "drop") return false;
    const place = await store.placeFor(item);
    await base?.child(place);
    if (item.type === "drop") return false;
    const ours = await store.oursFor(item.ino);
    await base?.inode(ours);
    if (item.spans.length === 0) return false;
    const inode = await now.inode(ours);
    if (inode !== null && (this.#merge.hasMade(inode) || (await store.knows(inode.ino, fact.taken)))) return false;
    if (item.content === "spans" || item.node.sizeBytes <= smallBytesMax) return true;
    if (this.#isResumed && place !== null && (await now.child(this.#merge.draftOf(place.parent, item.ino))) !== null) return false;
    const alike = inode ?? (await now.child(place));
    return alike?.sizeBytes !== item.node.sizeBytes || !isSameTime(mtimeOf(alike), item.node.mtime);
  }

  async #apply(item: Item, file: ItemRef): Promise<Outcome> {
    const merge = this.#merge;
    const { store, decisions, settings } = merge.site;
    switch (item.type) {
      case "put":
        return this.#put(item, new TheirFile(merge, file, item));
      case "drop":
        return againOnRace(() => mergeDrop(merge, item)).catch(async (reason: unknown) => {
          throw await this.#about(item, CfsError.from(reason));
        });
      case "pair":
        await store.pair(item.ino, item.yours);
        return "same";
      case "missed":
        await store.learn(item.ino === rootInode ? settings.root : item.ino, fact.missed | (item.wasRemoved ? fact.removedThere : 0));
        return "taken";
      case "loser":
        return this.#loser(item, new TheirFile(merge, file, item));
      case "resolved":
        if (settings.role !== "source") await decisions.follow(item.name, item.isUpheld);
        return "same";
    }
  }

  /** The other site keeps it in any case. */
  async #loser({ name }: Loser, theirs: TheirFile): Promise<Outcome> {
    const { base, site } = this.#merge;
    if (site.settings.role === "source" || (await base?.source.child(site.conflicts.ino, name))) return "same";
    return (await site.conflicts.add(name, theirs.version).catch(nullOn(...refusals))) === null ? "failed" : "taken";
  }

  async #about(theirs: Place, error: CfsError): Promise<CfsError> {
    const path = await this.#merge.now.pathOf(await this.#merge.store.placeFor(theirs));
    return new CfsError(error.code, `${shownPath(path)}: ${error.code === "QUOTA" ? await this.#withPath(error.text) : error.text}`);
  }

  /** A mount knows the directory of a quota only by its number. */
  async #withPath(text: string): Promise<string> {
    const found = /(?<=^the quota of )directory (\d+)/.exec(text);
    if (found === null) return text;
    const all = new SharedTree(this.#merge.site.ports, rootInode, live);
    const path = await all.pathOf(await all.placeOf(await all.inode(Number(found[1]) as InodeNumber)));
    return text.replace(found[0], () => shownPath(path));
  }

  async #put(put: Put, theirs: TheirFile): Promise<Outcome> {
    const merge = this.#merge;
    let [outcome, tries, failure]: [Outcome, number, CfsError | null] = ["failed", 0, null];
    try {
      outcome = await againOnRace(() => (tries++, new PutMerge(merge, put, theirs).run()));
    } catch (reason) {
      if (!(reason instanceof CfsError) || !refusals.includes(reason.code)) throw reason;
      failure = reason;
      if (reason.code !== "AGAIN") this.#problem ??= failureOf(await this.#about(put, reason));
    }
    if (outcome === "same" || (outcome === "taken" && tries === 1 && !this.#isResumed) || merge.site.settings.role === "source")
      return outcome;
    await againOnRace(() => this.#cleanUp(put, outcome, failure));
    return outcome;
  }

  async #cleanUp(put: Put, outcome: Outcome, failure: CfsError | null): Promise<void> {
    const merge = this.#merge;
    const { store, now, tree, busy } = merge;
    const [place, inode] = [await store.placeFor(put), await now.inode(await store.oursFor(put.ino))];
    if (put.node.kind === "directory") {
      // The drop of its old name follows, and must not empty it.
      if (inode !== null && outcome !== "taken") await store.learn(inode.ino, fact.kept);
      return;
    }
    await Edit.discard(tree, merge.draftOf(store.folder, put.ino), busy);
    if (place !== null && (await now.directory(place.parent)) !== null) {
      await Edit.discard(tree, merge.draftOf(place.parent, put.ino), busy);
      const named = await now.child(place);
      if (named !== null && (await merge.isLeftOver(named))) await new Edit(tree, named, busy).unlink(place);
    }
    if (failure !== null && inode !== null && !(await undoContent(merge, inode))) throw await this.#about(put, failure);
  }

  /** Each change of a name sets the mtime of its directory, so those come last. */
  async #tidy(): Promise<void> {
    const merge = this.#merge;
    const { store, base, site } = merge;
    for await (const page of base === null ? [] : store.receipts()) {
      await site.ports.turn();
      const taken = page.map(async ({ item, outcome }) => {
        if (item.type !== "put" || outcome === "same" || item.ino === rootInode) return [];
        const place = await store.placeFor(item);
        const before = await merge.baseChild(place);
        return place === null || before === null || before.ino === (await store.oursFor(item.ino)) ? [] : [{ place, before }];
      });
      for (const { place, before } of (await Promise.all(taken)).flat()) await againOnRace(() => sweepAside(merge, place, before));
    }
    for await (const page of store.receipts()) {
      await site.ports.turn();
      for (const { item } of page)
        if (item.type === "put" && item.node.kind === "directory") await this.#setTime(item).catch(nullOn(...races, "NOT_PERMITTED"));
    }
  }

  async #setTime({ ino, node: { mtime } }: Put): Promise<void> {
    const { store, base, now, tree, site } = this.#merge;
    const inode = await now.directory(await store.oursFor(ino));
    if (inode === null || isSameTime(mtimeOf(inode), mtime)) return;
    const before = (await base?.inode(inode.ino)) ?? null;
    const isOld = (time: typeof mtime): boolean => before !== null && isSameTime(mtimeOf(before), time);
    const isLocal = markOf(inode.mtimeNsec) === null && !isOld(mtimeOf(inode));
    if (isLocal && (isOld(mtime) || msOf(mtimeOf(inode)) > msOf(mtime))) return;
    await new Edit(tree, inode, site.ports.clock.wallTime()).set({ mtime });
  }
}
