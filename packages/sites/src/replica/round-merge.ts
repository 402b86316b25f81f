/**
 * Applies a round of the other site, one item after the other. Pages, bytes and records are fetched
 * ahead. After a crash it goes on from the cursor.
 */
import { inParallel, msOf, RecentMap, rootInode } from "@cfs/core";
import type { ErrorCode, InodeNumber } from "@cfs/core";
import { hasOrigin, isCached, isImmutable, isSealed } from "@cfs/namespace";
import { markOf } from "@cfs/vfs";
import { nullOn, smallBytesMax } from "./contents.ts";
import { Edit } from "./edit.ts";
import { dataBytesOf, pageShape } from "./item-format.ts";
import type { Item, Loser, Place, Put } from "./item-format.ts";
import { undoContent } from "./merge-content.ts";
import { mergeDrop, sweepAside } from "./merge-drop.ts";
import { PutMerge } from "./merge-put.ts";
import { Merge } from "./merge.ts";
import type { ItemRef } from "./message-format.ts";
import { isSameTime, mtimeOf } from "./nodes.ts";
import { mustGoOn } from "./peer.ts";
import type { Ask } from "./peer.ts";
import { refusalCodes, refusalOf } from "./refusals.ts";
import { decode, encode } from "./shape-format.ts";
import { conflictsFolder } from "./shared-tree.ts";
import type { Site } from "./site.ts";
import { receiptShape } from "./state-format.ts";
import type { Outcome } from "./state-format.ts";
import { fact, pageCountOf } from "./store.ts";
import { TheirFile } from "./their-file.ts";

interface Page {
  readonly bytes: Uint8Array;
  readonly items: readonly Item[];
  /** Their files that a retention default must not lock yet. */
  readonly unsettled: ReadonlySet<InodeNumber>;
}

const pagesAhead = 6;
const checkpointMs = 2_000;
const itemsPerTurn = 64;
const triesMax = 8;
/** A program has come between a look and a change. */
const races: readonly ErrorCode[] = ["AGAIN", "STALE_HANDLE", "NOT_EMPTY"];

async function againOnRace<Result>(work: () => Promise<Result>): Promise<Result> {
  for (let tries = 1; tries < triesMax; tries++) {
    const result = await work().catch(nullOn(...races));
    if (result !== null) return result;
  }
  return work();
}

export class RoundMerge {
  readonly #merge: Merge;
  readonly #signal: AbortSignal;
  readonly #isResumed: boolean;
  readonly #wanted = new RecentMap<InodeNumber, true>(16_384);

  constructor(site: Site, ask: Ask, signal: AbortSignal, isResumed: boolean) {
    this.#merge = new Merge(site, ask);
    this.#signal = signal;
    this.#isResumed = isResumed;
  }

  async run(): Promise<void> {
    const { site, refusals } = this.#merge;
    const { store, ports, counts, decisions } = site;
    const pageCount = pageCountOf(store.cursor.offer);
    const coming: Promise<Page>[] = [];
    let { donePages, doneBytes, owesAnswer } = store.cursor;
    let savedMs = ports.clock.monotonicMs();
    const save = async (): Promise<void> => {
      await store.save({ donePages, doneBytes, owesAnswer, problem: donePages === 0 ? store.cursor.problem : refusals.problem });
      savedMs = ports.clock.monotonicMs();
    };
    if (donePages === 0) await store.received.clear();
    for (counts.doneBytes = doneBytes; donePages < pageCount; donePages++, doneBytes = counts.doneBytes) {
      while (coming.length < Math.min(pagesAhead, pageCount - donePages))
        coming.push(this.#fetch(donePages + coming.length, coming.at(-1)));
      const { bytes, items, unsettled } = await (coming.shift() as Promise<Page>);
      const outcomes: Outcome[] = [];
      for (const [index, item] of items.entries()) {
        mustGoOn(this.#signal);
        if (index % itemsPerTurn === 0) await ports.turn();
        if (ports.clock.monotonicMs() > savedMs + checkpointMs) await save();
        const afterBytes = counts.doneBytes + ("spans" in item ? dataBytesOf(item.spans) : 0);
        const outcome = await this.#apply(item, { type: "item", page: donePages, index });
        if (item.type === "put" && unsettled.has(item.ino)) await this.#markOpen(item);
        outcomes.push(outcome);
        owesAnswer ||= outcome !== "same";
        counts.doneBytes = Math.min(afterBytes, store.cursor.offer.dataBytes);
      }
      await store.received.put(donePages, encode(receiptShape, { page: bytes, outcomes }));
    }
    if (owesAnswer && this.#merge.site.settings.role !== "source") {
      await save();
      await this.#tidy();
    }
    if (this.#merge.base !== null) await decisions.sweep(this.#merge.base);
    await store.save({ phase: "holding", owesAnswer, problem: refusals.problem });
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
      const unsettled = site.settings.role === "source" ? new Set<InodeNumber>() : await site.openFiles.unsettledIn(items, ask);
      return { bytes, items, unsettled };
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
    // Each round brings a refused file again, so it must cost no bytes.
    const directory = await now.directory(place?.parent ?? null);
    if (inode === null ? directory !== null && (isCached(directory) || hasOrigin(directory) || isImmutable(directory)) : isSealed(inode))
      return false;
    if (item.content === "spans" || item.node.sizeBytes <= smallBytesMax) return true;
    if (this.#isResumed && directory !== null && !hasOrigin(directory)) {
      const { parent, name } = this.#merge.draftOf(directory.ino, item.ino);
      if ((await this.#merge.tree.child(parent, name)) !== null) return false;
    }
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
        return (
          (await this.#unlessRefused(
            () => store.placeFor(item),
            () => mergeDrop(merge, item),
          )) ?? "failed"
        );
      case "pair":
        await store.pair(item.ino, item.yours);
        return "same";
      case "missed":
        await store.learn(item.ino === rootInode ? settings.root : item.ino, fact.missed | (item.wasRemoved ? fact.removedThere : 0));
        return "taken";
      case "loser":
        return this.#loser(item, new TheirFile(merge, file, item));
      case "resolved":
        if (settings.role !== "source")
          await this.#unlessRefused(
            async () => this.#keptPath(item.name),
            () => decisions.follow(item.name, item.isUpheld),
          );
        return "same";
    }
  }

  /** The other site keeps it in any case. */
  async #loser({ name }: Loser, theirs: TheirFile): Promise<Outcome> {
    const { base, site } = this.#merge;
    if (site.settings.role === "source" || (await base?.source.child(site.conflicts.ino, name))) return "same";
    const kept = await this.#unlessRefused(
      async () => this.#keptPath(name),
      () => site.conflicts.add(name, theirs.version),
    );
    return kept === null ? "failed" : "taken";
  }

  #keptPath(id: string): string {
    return `/${conflictsFolder}/${this.#merge.site.settings.id}/${id}`;
  }

  /** Null after a refusal, which the status then names. */
  async #unlessRefused<Result>(where: () => Promise<Place | string | null>, work: () => Promise<Result>): Promise<Result | null> {
    try {
      return await againOnRace(work);
    } catch (reason) {
      const refusal = refusalOf(reason);
      await this.#merge.refusals.note(await where(), refusal);
      return null;
    }
  }

  async #put(put: Put, theirs: TheirFile): Promise<Outcome> {
    const merge = this.#merge;
    const where = (): Promise<Place | null> => (put.ino === rootInode ? Promise.resolve(null) : merge.store.placeFor(put));
    if (this.#isResumed) await this.#discardDrafts(put, (parent) => merge.formerDraftOf(parent, put.ino));
    let tries = 0;
    const merged = await this.#unlessRefused(where, () => {
      tries++;
      return new PutMerge(merge, put, theirs).run();
    });
    const outcome = merged ?? "failed";
    const isClean = outcome === "same" || (outcome === "taken" && tries === 1 && !this.#isResumed);
    if (!isClean && merge.site.settings.role !== "source") await this.#unlessRefused(where, () => this.#cleanUp(put, outcome));
    return outcome;
  }

  /** One that release 0.2.0 has locked stays, and no round speaks of it. */
  async #discardDrafts(put: Put, draftIn: (parent: InodeNumber) => Place): Promise<void> {
    const { store, now } = this.#merge;
    if (put.node.kind === "directory") return;
    const directory = await now.directory(await store.oursFor(put.parent));
    for (const parent of directory === null || hasOrigin(directory) ? [store.folder] : [store.folder, directory.ino])
      await againOnRace(() => store.scrap.discard(draftIn(parent))).catch(nullOn(...races, "NOT_PERMITTED"));
  }

  async #cleanUp(put: Put, outcome: Outcome): Promise<void> {
    const merge = this.#merge;
    const { store, now } = merge;
    const [place, inode] = [await store.placeFor(put), await now.inode(await store.oursFor(put.ino))];
    if (inode !== null && outcome === "failed") merge.refused.set(inode.ino, true);
    if (put.node.kind === "directory") {
      // The drop of its old name follows, and must not empty it.
      if (inode !== null && outcome !== "taken") await store.learn(inode.ino, fact.kept);
      return;
    }
    await this.#discardDrafts(put, (parent) => merge.draftOf(parent, put.ino));
    const named = await now.child(place);
    if (place !== null && named !== null && (await merge.isLeftOver(named))) await store.scrap.remove(place, named);
    if (outcome === "failed" && inode !== null) await undoContent(merge, inode);
  }

  async #markOpen(put: Put): Promise<void> {
    const { store, now, site } = this.#merge;
    const mark = async (): Promise<void> => {
      const inode = await now.inode(await store.oursFor(put.ino));
      const place = await store.placeFor(put);
      if (inode?.kind === "file" && (await now.child(place))?.ino === inode.ino) await site.openFiles.mark(inode);
    };
    await againOnRace(mark).catch(nullOn(...refusalCodes));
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
      for (const { place, before } of (await Promise.all(taken)).flat())
        await this.#unlessRefused(
          async () => place,
          () => sweepAside(merge, place, before),
        );
    }
    for await (const page of store.receipts()) {
      await site.ports.turn();
      for (const { item } of page) {
        if (item.type !== "put" || item.node.kind !== "directory") continue;
        const where = (): Promise<Place | null> => (item.ino === rootInode ? Promise.resolve(null) : store.placeFor(item));
        await this.#unlessRefused(where, () => this.#setTime(item).catch(nullOn(...races)));
      }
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
