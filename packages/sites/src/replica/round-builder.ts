/**
 * Makes a round: the items that lead from the other site's base to our new snapshot.
 *
 * The two can differ only where we have changed since our last round, or where their last round had
 * an item. So it looks at these places, and at no other.
 * Invariants: a directory comes before what is in it. Pairs and misses come first, drops last.
 */
import { RecentMap, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin } from "@cfs/namespace";
import type { ChangedRecord, HistoryPage, HistoryPosition, Inode } from "@cfs/namespace";
import { markedTime } from "@cfs/vfs";
import { hasNote } from "./conflict-folder.ts";
import { nullOn } from "./contents.ts";
import { conflictIdOf } from "./decisions.ts";
import { dataBytesOf, isConflictId, pageItemsMax, pageShape, topPlace, weightOf } from "./item-format.ts";
import type { Item, Place, Put } from "./item-format.ts";
import type { Offer } from "./message-format.ts";
import { ctimeOf, isSameTime, nodeOf } from "./nodes.ts";
import { mustGoOn } from "./peer.ts";
import { encode } from "./shape-format.ts";
import { SharedTree } from "./shared-tree.ts";
import { baseOf } from "./site.ts";
import type { Site } from "./site.ts";
import type { Outcome } from "./state-format.ts";
import { fact } from "./store.ts";

interface Section {
  readonly firstSlot: number;
  readonly items: Item[];
  weight: number;
  pageCount: number;
}

interface PutOptions {
  /** The other site may lack it, whatever our last snapshot says. */
  readonly isForced?: boolean;
  /** Of a directory: the other site has its entries, or has missed each one by itself. */
  readonly isShallow?: boolean;
  /** What the other site has under this name. */
  readonly former?: InodeNumber | null;
}

const pageWeightMax: number = 1 << 20;
/** So many items are read from the snapshots at once. */
const pendingMax = 32;

/** Both sections grow at once, so their pages take turns in the spool. */
export function slotOf({ putPages }: Offer, page: number): number {
  return page < putPages ? 2 * page : 2 * (page - putPages) + 1;
}

export class RoundBuilder {
  /** After `build`: a put of their last round has not arrived. */
  hasMissed = false;
  readonly #site: Site;
  readonly #signal: AbortSignal;
  readonly #older: SharedTree | null;
  readonly #newer: SharedTree;
  readonly #puts: Section = { firstSlot: 0, items: [], weight: 0, pageCount: 0 };
  readonly #drops: Section = { firstSlot: 1, items: [], weight: 0, pageCount: 0 };
  readonly #pending: Promise<Item>[] = [];
  /** Whether it was forced. An item that comes twice does no harm. */
  readonly #told = new RecentMap<string | number, boolean>(65_536);
  #dataBytes = 0;

  constructor(site: Site, cut: number, signal: AbortSignal) {
    this.#site = site;
    this.#signal = signal;
    this.#older = baseOf(site);
    this.#newer = new SharedTree(site.ports, site.settings.root, cut);
  }

  async build(): Promise<Offer> {
    const { store, settings, conflicts, decisions } = this.#site;
    await store.sent.clear();
    for await (const page of store.receipts()) for (const { item, outcome } of page) await this.#acknowledge(item, outcome);
    for await (const page of store.receipts()) {
      const open = page.filter(
        ({ item, outcome }) => outcome === "taken" || outcome === "declined" || (outcome === "failed" && item.type === "drop"),
      );
      await this.#newer.prefetch(await Promise.all(open.map(async ({ item }) => ("parent" in item ? store.placeFor(item) : null))));
      for (const { item, outcome } of open) await this.#recheck(item, outcome);
      for (const { item, outcome } of page)
        if (item.type === "put" && (outcome === "orphaned" || outcome === "failed")) await this.#standIn(item);
    }
    if (this.#older === null) {
      await this.#put(topPlace, await this.#newer.inode(settings.root));
      for (const { ino } of [conflicts, decisions])
        for await (const { entries } of this.#newer.walk(ino)) for (const { name } of entries) await this.#conflict(conflictIdOf(name));
    } else await this.#changesSince(this.#older);
    await this.#drain(0);
    for (const section of [this.#puts, this.#drops]) await this.#endPage(section);
    return { putPages: this.#puts.pageCount, dropPages: this.#drops.pageCount, dataBytes: Math.min(this.#dataBytes, 2 ** 51) };
  }

  async #acknowledge(item: Item, outcome: Outcome): Promise<void> {
    if (item.type === "loser" && outcome === "failed")
      await this.#add({ type: "missed", parent: rootInode, name: item.name, ino: item.ino, wasRemoved: false });
    if (item.type !== "put") return;
    const { parent, name, ino, content } = item;
    const ours = content === "whole" && outcome !== "same" ? await this.#site.store.oursFor(ino) : null;
    if (ours !== null && ino !== rootInode) await this.#add({ type: "pair", ino: ours, yours: ino });
    if (outcome !== "orphaned" && outcome !== "failed") return;
    this.hasMissed = true;
    await this.#add({ type: "missed", parent, name, ino, wasRemoved: outcome === "orphaned" });
  }

  /** A program may have undone what the merge did, and then our two snapshots are alike. */
  async #recheck(item: Item, outcome: Outcome): Promise<void> {
    const { store, settings, conflicts } = this.#site;
    const newer = this.#newer;
    if (item.type === "loser" && (await newer.source.child(conflicts.ino, item.name)) === null) await this.#conflict(item.name);
    if (item.type === "missed") {
      if (isConflictId(item.name) && (await newer.source.child(conflicts.ino, item.name))?.ino === item.ino)
        return this.#conflict(item.name);
      const own = (ino: InodeNumber): InodeNumber => (ino === rootInode ? settings.root : ino);
      const inode = await newer.inode(own(item.ino));
      await this.#put(await newer.placeOf(inode, { parent: own(item.parent), name: item.name }), inode, {
        isForced: item.ino !== rootInode,
        isShallow: !item.wasRemoved && (await store.isPaired(own(item.ino))),
      });
    }
    if (item.type !== "put" && item.type !== "drop") return;
    const place = await store.placeFor(item);
    const present = await newer.child(place);
    if (item.type === "drop") return this.#put(place, present, { isForced: outcome === "declined" });
    const former = await store.oursFor(item.ino);
    if (present?.ino === former) return this.#put(place, present);
    if (place !== null && item.ino !== rootInode) await this.#name(place, { former, isForced: present?.kind !== "directory" });
    const inode = await newer.inode(former);
    await this.#put(await newer.placeOf(inode), inode);
  }

  /**
   * A file that has lost its name there keeps it here until their put arrives. It may have no
   * partner, and yet they must see each write to it before they replace it.
   */
  async #standIn(put: Put): Promise<void> {
    const [older, place] = [this.#older, await this.#site.store.placeFor(put)];
    const [before, inode] = await Promise.all([older?.child(place), this.#newer.child(place)]);
    if (older === null || inode?.kind !== "file" || before?.ino !== inode.ino) return;
    if ((await this.#newer.contents.since(older.contents, before, inode)).content !== "same") await this.#put(place, inode);
  }

  async #changesSince(older: SharedTree): Promise<void> {
    let from: HistoryPosition | null = null;
    do {
      mustGoOn(this.#signal);
      const page: HistoryPage = await this.#site.ports.history.changes({ older: older.cut, newer: this.#newer.cut }, from);
      for (const tell of await Promise.all(page.records.map((record) => this.#lookAt(record)))) await tell?.();
      from = page.next;
    } while (from !== null);
  }

  /** Reads in parallel with others. The result adds the items, and must run alone. */
  async #lookAt(record: ChangedRecord): Promise<(() => Promise<void>) | null> {
    const { store, conflicts } = this.#site;
    if (record.kind === "name") {
      if (record.parent === conflicts.ino) return () => this.#conflict(record.name);
      if ((await this.#newer.child(record)) === null && (await this.#isOfBucket(record))) return null;
      return () => this.#name(record, { former: record.older?.ino ?? null });
    }
    // One without a partner is outside, comes with a new name, or stands in for a put.
    if (!(await store.isPaired(record.ino))) return null;
    const inode = await this.#newer.inode(record.ino);
    const place = await this.#newer.placeOf(inode);
    const former = place === topPlace ? null : ((await this.#older?.child(place))?.ino ?? null);
    const isVouched = place !== null && inode !== null && (await this.#keepsTheirContent(inode));
    return async () => {
      if (isVouched) await store.vouchFor(inode);
      await this.#put(place, inode, { former });
    };
  }

  /** For a name that the new snapshot lacks. Its drop would hit a file of the other site. */
  async #isOfBucket(place: Place): Promise<boolean> {
    const directory = await this.#newer.directory(place.parent);
    if (directory === null) return false;
    const before = (await this.#older?.directory(place.parent)) ?? directory;
    return hasOrigin(before) || (hasOrigin(directory) && (await this.#older?.child(place)) === null);
  }

  /**
   * On a one-way copy: a lock or a flag has ended the mark of a file, and nobody has written to it.
   */
  async #keepsTheirContent(inode: Inode): Promise<boolean> {
    const [{ store, settings }, older] = [this.#site, this.#older];
    if (settings.role !== "copy" || older === null || inode.kind === "directory" || (await store.isTheirs(inode))) return false;
    const before = await older.inode(inode.ino);
    if (before === null || !(await store.isTheirs(before))) return false;
    return (await this.#newer.contents.since(older.contents, before, inode).catch(nullOn("STALE_HANDLE")))?.content === "same";
  }

  async #name(place: Place, options: PutOptions): Promise<void> {
    if (this.#newer.isHidden(place) || (await this.#newer.directory(place.parent)) === null) return;
    const inode = await this.#newer.child(place);
    if (inode !== null) return this.#put(place, inode, options);
    await this.#tellDirectory(place.parent);
    await this.#add({ type: "drop", parent: this.#shown(place.parent), name: place.name });
  }

  #isNews(key: string | number, isForced: boolean): boolean {
    const wasForced = this.#told.get(key);
    if (wasForced === true || wasForced === isForced) return false;
    this.#told.set(key, isForced);
    return true;
  }

  /** With those above it, but without its entries. */
  async #tellDirectory(ino: InodeNumber): Promise<void> {
    if (!this.#isNews(ino, false)) return;
    const inode = await this.#newer.inode(ino);
    const place = await this.#newer.placeOf(inode);
    if (inode === null || place === null) return;
    if (place !== topPlace) await this.#tellDirectory(place.parent);
    const former = place === topPlace ? null : ((await this.#older?.child(place))?.ino ?? null);
    await this.#add(this.#describe(place, inode, { former }));
  }

  #isFromPeer(inode: Inode): boolean {
    const { rules, store } = this.#site;
    return inode.kind !== "directory" && rules.isEcho(isSameTime(ctimeOf(inode), markedTime(store.cursor.stampMs, "done")));
  }

  async #put(place: Place | null, inode: Inode | null, options: PutOptions = {}): Promise<void> {
    if (place === null || inode === null) return;
    const { isForced = false, isShallow = false } = options;
    // The merge could not undo half a version. The other site sends the file again.
    if (inode.kind === "file" && isSameTime(ctimeOf(inode), markedTime(this.#site.store.cursor.stampMs, "busy"))) return;
    const isCopy = isSameTime({ sec: inode.birthSec, nsec: inode.birthNsec }, markedTime(this.#site.store.cursor.stampMs, "busy"));
    if (!isForced && isCopy && inode.nlink === 1 && this.#isFromPeer(inode) && (await this.#site.store.isPaired(inode.ino))) return;
    if (!this.#isNews(`${inode.ino}/${place.parent}/${place.name}`, isForced && !(isShallow && inode.kind === "directory"))) return;
    if (place !== topPlace) await this.#tellDirectory(place.parent);
    if (inode.kind !== "directory") return this.#add(this.#describe(place, inode, options));
    if (this.#isNews(inode.ino, isForced)) await this.#add(this.#describe(place, inode, options));
    if ((!isForced || isShallow) && (await this.#older?.directory(inode.ino))) return;
    for await (const entries of this.#newer.pages(inode))
      for (const entry of entries) await this.#put({ parent: inode.ino, name: entry.name }, entry.inode, { isForced });
  }

  #shown(ino: InodeNumber): InodeNumber {
    return ino === this.#site.settings.root ? rootInode : ino;
  }

  async #describe({ parent, name }: Place, inode: Inode, { isForced = false, former = null }: PutOptions): Promise<Put> {
    const node = this.#site.ids.outward(await nodeOf(this.#newer.source, inode));
    const { content, spans } = (isForced ? null : await this.#changedContent(inode)) ?? (await this.#newer.contents.whole(inode));
    const displaces = former !== inode.ino && (await this.#newer.inode(former)) !== null;
    const [ino, isOnlyName] = [this.#shown(inode.ino), inode.nlink === 1];
    return { type: "put", parent: this.#shown(parent), name, ino, node, content, spans, isOnlyName, displaces };
  }

  /** Null if we do not know what the other site has. */
  async #changedContent(inode: Inode): Promise<Pick<Put, "content" | "spans"> | null> {
    const [{ store }, older, same] = [this.#site, this.#older, { content: "same", spans: [] } as const];
    if (inode.kind === "directory") return (await older?.directory(inode.ino)) ? same : null;
    if (!(await store.isPaired(inode.ino))) return null;
    if (this.#isFromPeer(inode)) return same;
    if (older === null || (await store.knows(inode.ino, fact.missed | fact.taken | fact.kept))) return null;
    const before = await older.inode(inode.ino);
    // The snapshot has given up the content of a file that was outside.
    return before && this.#newer.contents.since(older.contents, before, inode).catch(nullOn("STALE_HANDLE"));
  }

  async #conflict(name: Name): Promise<void> {
    if (!isConflictId(name)) return;
    const { source, contents } = this.#newer;
    const inode = await source.child(this.#site.conflicts.ino, name);
    if (inode === null) return this.#add({ type: "resolved", name, isUpheld: await this.#site.decisions.isUpheld(this.#newer, name) });
    const node = this.#site.ids.outward(await nodeOf(source, inode));
    const spans = await contents.dataSpans(inode).catch(nullOn("STALE_HANDLE"));
    if (spans !== null && hasNote(node)) await this.#add({ type: "loser", name, ino: inode.ino, node, spans });
  }

  async #add(item: Item | Promise<Item>): Promise<void> {
    mustGoOn(this.#signal);
    const coming = Promise.resolve(item);
    // `#drain` meets the error, unless an earlier one ends the round.
    coming.catch(() => undefined);
    this.#pending.push(coming);
    await this.#drain(pendingMax);
  }

  async #drain(leftCount: number): Promise<void> {
    while (this.#pending.length > leftCount) {
      const item = (await this.#pending.shift()) as Item;
      const section = item.type === "drop" ? this.#drops : this.#puts;
      section.items.push(item);
      if ("node" in item) {
        section.weight += weightOf(item.node) + 17 * item.spans.length;
        this.#dataBytes += dataBytesOf(item.spans);
      }
      if (section.items.length === pageItemsMax || section.weight >= pageWeightMax) await this.#endPage(section);
    }
  }

  async #endPage(section: Section): Promise<void> {
    if (section.items.length === 0) return;
    section.weight = 0;
    await this.#site.ports.turn();
    await this.#site.store.sent.put(section.firstSlot + 2 * section.pageCount++, encode(pageShape, section.items.splice(0)));
  }
}
