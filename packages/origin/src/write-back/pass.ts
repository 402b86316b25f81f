/**
 * One pass over the records of an origin. It starts an errand for each that is due and has its
 * turn (order.ts), and does not wait for its end, so a large upload holds up no other.
 */
import { msOf, waitAtMost } from "@cfs/core";
import type { CfsError, InodeNumber, RecentMap } from "@cfs/core";
import { finalKeyOf, isBacked, originItemsMax } from "@cfs/namespace";
import type { Doubt, OwnKey, UnsentInode, Waiting } from "@cfs/namespace";
import { nobody } from "../directory-changes.ts";
import { deleteKey, deleteLateUpload } from "./deletions.ts";
import { sendDirectory } from "./directories.ts";
import { isOver, isWatch, watchRestMs } from "./doubts.ts";
import type { Errand } from "./errand.ts";
import type { Errands, Subject } from "./errands.ts";
import { sendFile } from "./files.ts";
import { unfrozenBytesMax } from "./frozen-file.ts";
import { comparePlaces, kindOf, Order, placeOf, scopeOf } from "./order.ts";
import type { Pending } from "./order.ts";
import { emptiesObject } from "./writers.ts";

export interface Flush {
  /** It waits for the changes up to this one. */
  readonly serial: number;
  /** On the monotonic clock. */
  readonly beganMs: number;
}

export interface PassParts {
  readonly errands: Errands;
  readonly newErrand: () => Errand;
  /** All changes are due. */
  readonly isHurried: () => boolean;
  readonly flush: () => Flush | null;
  /** By key: when a pass has last looked for a late upload. */
  readonly watchedMs: RecentMap<string, number>;
}

/** A change is due when its file has rested so long, and at the latest after `delayMsMax`. */
const quietMs = 5_000;
const delayMsMax = 60_000;
/** A file that has a writer is sent after so long. Its mount is asked again after `askedMs`. */
const [openMsMax, askedMs] = [3_600_000, 2_000];
/** A pass follows a row of renames for a time that is long beside that of its search. */
const [followMsMin, followRecordMs] = [250, 0.2];
const pageRecords = 256;

export class Pass {
  /** The bucket has all changes before this one, except for those of `withheldKeys`. */
  oldestSerial: number;
  oldestMs: number = Infinity;
  problem: CfsError | null = null;
  recordCount = 0;
  /** The one that ran at its start. */
  readonly flush: Flush | null;
  /** Their files are open and empty, so that flush goes on without them. */
  readonly withheldKeys: Set<string> = new Set();
  /** Local files that are in the bucket, and can become backed. */
  readonly #clean: InodeNumber[] = [];
  cleanBytes = 0;
  /** Of the dirty files whose upload frees no space. */
  keptBytes = 0;
  readonly #parts: PassParts;
  readonly #errands: Errands;
  readonly #errand: Errand;
  readonly #order: Order;
  readonly #tried = new WeakSet<Pending>();

  constructor(parts: PassParts) {
    this.#parts = parts;
    this.#errands = parts.errands;
    this.#errand = parts.newErrand();
    this.flush = parts.flush();
    this.#order = new Order(this.#errand, ({ ino, waiting }, serial) => {
      const writing = this.#errand.parts.writers.of(ino);
      return (
        writing !== undefined &&
        writing.serial >= serial &&
        !writing.hasClosedChanges &&
        (!this.#mayBeOpen(waiting) || this.#isWithheld(ino))
      );
    });
    // A running errand can hand its change on to a record that this pass has seen already.
    this.oldestSerial = Math.min(this.#errand.serial + 1, parts.errands.oldestSerial);
  }

  get #nowMs(): number {
    return this.#errand.parts.node.parts.clock.monotonicMs();
  }

  async run(): Promise<void> {
    const errand = this.#errand;
    const { id } = errand.setting;
    const { unsent } = errand.state.origins;
    for (let page = await unsent.listInodes(id, 0, pageRecords); page.length > 0;) {
      for (const { ino } of page) await this.#seeInode(ino);
      page = await errand.state.origins.unsent.listInodes(id, page.at(-1)?.ino ?? 0, pageRecords);
    }
    await this.#release();
    const hasInodes = this.recordCount > 0 || this.oldestSerial <= errand.serial;
    for await (const { key, gone } of this.#keys()) if (gone !== null) this.#order.addRemoval(key, gone);
    const rows = Map.groupBy(
      this.#order
        .seal()
        .filter(({ waiting }) => this.#isDue(waiting))
        .reverse(),
      scopeOf,
    );
    await this.#startRows(rows);
    for await (const { key, ...own } of this.#keys()) await this.#seeKey(key, own, hasInodes);
    for (let page = await errand.state.origins.unsent.listDoubts(id, undefined, pageRecords); page.length > 0;) {
      for (const doubt of page) await this.#seeDoubt(doubt);
      page = await errand.state.origins.unsent.listDoubts(id, page.at(-1), pageRecords);
    }
    for (const copy of await errand.state.origins.unsent.listCopies(id))
      if (!errand.parts.copies.has(copy)) await errand.take({ kind: "thaw", copy });
    const endMs = this.#nowMs + followMsMin + this.recordCount * followRecordMs;
    while (rows.size > 0 && !this.#errands.isIdle && this.#nowMs < endMs) {
      await waitAtMost(errand.parts.node.parts.clock, endMs - this.#nowMs + 1, this.#errands.nextEnd);
      await this.#startRows(rows);
    }
  }

  async *#keys(): AsyncGenerator<OwnKey & { readonly key: string }> {
    const errand = this.#errand;
    for (let after: string | undefined = ""; after !== undefined;) {
      const page = await errand.state.origins.unsent.listKeys(errand.setting.id, after, pageRecords);
      yield* page;
      after = page.at(-1)?.key;
    }
  }

  #note(subject: Subject, { firstSerial, firstMs }: Waiting, isWithheld: boolean): void {
    if (!isWithheld) this.oldestSerial = Math.min(this.oldestSerial, firstSerial);
    this.oldestMs = Math.min(this.oldestMs, firstMs);
    this.problem ??= this.#errands.problemOf(subject);
  }

  #hasRested({ lastMs }: Waiting): boolean {
    // The times are those of the mounts, whose clocks may be ahead.
    return this.#parts.isHurried() || Math.abs(msOf(this.#errand.time) - lastMs) >= quietMs;
  }

  #isOverdue({ firstMs }: Waiting): boolean {
    return msOf(this.#errand.time) - firstMs >= delayMsMax;
  }

  #isDue(waiting: Waiting): boolean {
    // Else a pass beside a fast writer would never end.
    return waiting.firstSerial <= this.#errand.serial && (this.#hasRested(waiting) || this.#isOverdue(waiting));
  }

  #mayBeOpen({ firstSerial, firstMs }: Waiting): boolean {
    return firstSerial <= (this.#parts.flush()?.serial ?? 0) || msOf(this.#errand.time) - firstMs >= openMsMax;
  }

  /** A flush counts only on an answer that is younger than itself. */
  #isWithheld(ino: InodeNumber): boolean {
    const writing = this.#errand.parts.writers.of(ino);
    return writing?.isWithheld === true && writing.seenMs >= (this.flush?.beganMs ?? -Infinity) && emptiesObject(this.#errand, ino);
  }

  async #seeInode(ino: InodeNumber): Promise<void> {
    // The page is old if the pass has waited for errands.
    const entry = this.#errand.entry(ino);
    if (entry === null) return;
    const { waiting, sizeBytes } = entry;
    this.recordCount++;
    const { node, demand } = this.#errand.parts;
    const isOpen = node.parts.engine.sharing.heirOf(ino, nobody) !== null;
    if (waiting === null) return isOpen ? undefined : this.#seeClean(ino, entry);
    const inode = this.#errand.state.inode(ino);
    if (isOpen || (demand.isAwaited && isBacked(inode ?? { xattrNames: [] }))) this.keptBytes += sizeBytes;
    const [withheldKey] = this.flush !== null && this.#isWithheld(ino) ? keyOfLocal(this.#errand, ino) : [];
    if (withheldKey !== undefined) this.withheldKeys.add(withheldKey);
    this.#note(ino, waiting, withheldKey !== undefined);
    const pending = inode && this.#order.add(inode, entry);
    if (pending?.kind !== "rename" && pending?.kind !== "empty" && this.#isDue(waiting)) await this.#send(ino, pending);
  }

  async #seeClean(ino: InodeNumber, { etag, sizeBytes }: UnsentInode): Promise<void> {
    const { claims, demand } = this.#errand.parts;
    if (claims.isRecent(ino) && (!this.#parts.isHurried() || demand.isAwaited)) return;
    const [key = ""] = etag === "" ? keyOfLocal(this.#errand, ino) : [];
    if (key !== "" && this.#errand.isInDoubt(key, this.#errand.own(key)?.etag ?? "")) return;
    this.cleanBytes += sizeBytes;
    if (this.#clean.push(ino) === originItemsMax) await this.#release();
  }

  /** A row has the files that wait in one directory, the next one last. */
  async #startRows(rows: Map<InodeNumber, Pending[]>): Promise<void> {
    for (const [scope, row] of rows) {
      for (let next = row.at(-1); next !== undefined && (await this.#start(next)); next = row.at(-1)) row.pop();
      if (row.length === 0) rows.delete(scope);
    }
  }

  /** False if it must wait. What it waits for is due at once, so that the wait ends. */
  async #start(pending: Pending): Promise<boolean> {
    const blocker = this.#order.blockerOf(pending);
    if (blocker === null) await this.#send(pending.ino, pending, true);
    else if (blocker !== "later") await this.#start(blocker);
    return blocker === null;
  }

  async #send(ino: InodeNumber, pending: Pending | null, isAwaited = false): Promise<void> {
    if (pending !== null && this.#tried.has(pending)) return;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#parts.newErrand();
    const [entry, inode] = [errand.entry(ino), errand.state.inode(ino)];
    const key = inode && finalKeyOf(errand.state, inode);
    if (!entry?.waiting || inode === null || key === null) return;
    // A program may have given it a later place since the search.
    const hasPlace = pending?.kind === kindOf(inode, entry) && comparePlaces(placeOf(inode, entry), pending.place) <= 0;
    if (inode.kind === "file" && !hasPlace) return;
    const [writing, mayBeOpen] = [errand.parts.writers.of(ino), this.#mayBeOpen(entry.waiting)];
    if (writing !== undefined && (!mayBeOpen || emptiesObject(errand, ino))) {
      if (isAwaited || this.#parts.isHurried() || this.#nowMs >= writing.seenMs + askedMs) errand.parts.writers.askAgain(errand, ino);
      if (pending !== null && isAwaited) this.#tried.add(pending);
      return;
    }
    if (pending !== null) this.#tried.add(pending);
    const run = (): Promise<boolean> => (inode.kind === "file" ? sendFile(errand, ino, key, mayBeOpen) : sendDirectory(errand, ino, key));
    const isLarge = inode.kind === "file" && inode.sizeBytes > unfrozenBytesMax;
    this.#errands.start({ subjects: [ino, key], serial: entry.waiting.firstSerial, isLarge, run });
  }

  async #seeKey(key: string, { gone, etag }: OwnKey, hasInodes: boolean): Promise<void> {
    this.recordCount++;
    if (gone !== null) this.#note(key, gone, this.withheldKeys.has(key));
    if (gone === null ? hasInodes : !this.#isDue(gone)) return;
    const blocker = gone && this.#order.blockerOfDeletion(key, gone);
    // A file that never had an object is no reason to send the next scratch file early.
    const isUrgent = gone !== null && (etag !== "" || this.#isOverdue(gone));
    if (blocker !== null) return blocker !== "later" && isUrgent ? void (await this.#start(blocker)) : undefined;
    // The removal of its directory may follow, and then it waits for more.
    if (gone !== null && !this.#hasRested(gone)) return;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#parts.newErrand();
    if (errand.own(key)?.gone?.lastSerial !== gone?.lastSerial) return;
    const run = (): Promise<boolean> => (gone === null ? forgetStray(errand, key) : deleteKey(errand, key));
    this.#errands.start({ subjects: [key], serial: gone?.firstSerial ?? Infinity, isLarge: false, run });
  }

  /** No request for its key runs meanwhile, so the next one is younger than the doubt. */
  async #seeDoubt(doubt: Doubt): Promise<void> {
    this.recordCount++;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const [errand, { watchedMs }] = [this.#parts.newErrand(), this.#parts];
    const isLookDue = isWatch(doubt) && this.#nowMs >= (watchedMs.get(doubt.key) ?? -Infinity) + watchRestMs(errand, doubt);
    if (!isLookDue && !isOver(errand, doubt)) return;
    const run = (): Promise<boolean> => {
      if (!isWatch(doubt)) return errand.take({ kind: "doubt", ...doubt, untilMs: 0 });
      watchedMs.set(doubt.key, this.#nowMs);
      return deleteLateUpload(errand, doubt);
    };
    this.#errands.start({ subjects: [doubt.key], serial: Infinity, isLarge: false, run });
  }

  async #release(): Promise<void> {
    const inos = this.#clean.splice(0);
    if (inos.length === 0) return;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#parts.newErrand();
    const run = (): Promise<boolean> =>
      errand.parts.node.underLeases(inos, (open) => {
        const keys = inos.flatMap((ino) => keyOfLocal(errand, ino));
        return errand.take({ kind: "release", inos: inos.filter((ino) => !open.has(ino)), time: errand.time }, keys);
      });
    // No key begins with a slash.
    this.#errands.start({ subjects: [`/${inos[0]}`], serial: Infinity, isLarge: false, run });
  }
}

function keyOfLocal(errand: Errand, ino: InodeNumber): string[] {
  const inode = errand.state.inode(ino);
  return [(inode && finalKeyOf(errand.state, inode)) ?? []].flat();
}

/** A repair can leave the record of a key without its file. It would hide the key for ever. */
async function forgetStray(errand: Errand, key: string): Promise<boolean> {
  const inodes = await errand.state.origins.unsent.listInodes(errand.setting.id, 0, 1);
  return (
    inodes.length === 0 && errand.own(key)?.gone === null && errand.take({ kind: "forget", keys: [key], serial: errand.serial }, [key])
  );
}
