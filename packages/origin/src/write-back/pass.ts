/**
 * One pass over the records of an origin. It starts an errand for each that is due, and does not
 * wait for its end, so a large upload holds up no other.
 */
import { msOf } from "@cfs/core";
import type { CfsError, InodeNumber } from "@cfs/core";
import { finalKeyOf, isBacked, originItemsMax } from "@cfs/namespace";
import type { Doubt, OwnKey, UnsentInode, Waiting } from "@cfs/namespace";
import { nobody } from "../directory-changes.ts";
import { deleteKey } from "./deletions.ts";
import { sendDirectory } from "./directories.ts";
import { isOver } from "./doubts.ts";
import type { Errand } from "./errand.ts";
import type { Errands, Subject } from "./errands.ts";
import { sendFile } from "./files.ts";
import { unfrozenBytesMax } from "./frozen-file.ts";

/** A change is due when its file has rested so long, and at the latest after `delayMsMax`. */
const quietMs = 5_000;
const delayMsMax = 60_000;
const pageRecords = 256;

export class Pass {
  /** The bucket has all changes before this one. */
  oldestSerial: number;
  oldestMs: number = Infinity;
  problem: CfsError | null = null;
  recordCount = 0;
  /** Local files that are in the bucket, and can become backed. */
  readonly #clean: InodeNumber[] = [];
  cleanBytes = 0;
  /** Of the dirty files whose upload frees no space. */
  keptBytes = 0;
  readonly #errands: Errands;
  readonly #newErrand: () => Errand;
  readonly #isHurried: () => boolean;
  readonly #errand: Errand;

  constructor(errands: Errands, newErrand: () => Errand, isHurried: () => boolean) {
    this.#errands = errands;
    this.#newErrand = newErrand;
    this.#isHurried = isHurried;
    this.#errand = newErrand();
    // A running errand can hand its change on to a record that this pass has seen already.
    this.oldestSerial = Math.min(this.#errand.serial + 1, errands.oldestSerial);
  }

  async run(): Promise<void> {
    const errand = this.#errand;
    const { id } = errand.setting;
    const { unsent } = errand.state.origins;
    for (let page = await unsent.listInodes(id, 0, pageRecords); page.length > 0;) {
      for (const { ino, ...entry } of page) await this.#seeInode(ino, entry);
      page = await errand.state.origins.unsent.listInodes(id, page.at(-1)?.ino ?? 0, pageRecords);
    }
    await this.#release();
    const hasInodes = this.recordCount > 0 || this.oldestSerial <= errand.serial;
    for (let page = await errand.state.origins.unsent.listKeys(id, "", pageRecords); page.length > 0;) {
      for (const { key, ...own } of page) await this.#seeKey(key, own, hasInodes);
      page = await errand.state.origins.unsent.listKeys(id, page.at(-1)?.key ?? "", pageRecords);
    }
    for (let page = await errand.state.origins.unsent.listDoubts(id, undefined, pageRecords); page.length > 0;) {
      for (const doubt of page) await this.#seeDoubt(doubt);
      page = await errand.state.origins.unsent.listDoubts(id, page.at(-1), pageRecords);
    }
    for (const copy of await errand.state.origins.unsent.listCopies(id))
      if (!errand.parts.copies.has(copy)) await errand.take({ kind: "thaw", copy });
  }

  /** Notes the change. True if it is due. */
  #see(subject: Subject, { firstSerial, firstMs, lastMs }: Waiting): boolean {
    const nowMs = msOf(this.#errand.time);
    this.oldestSerial = Math.min(this.oldestSerial, firstSerial);
    this.oldestMs = Math.min(this.oldestMs, firstMs);
    this.problem ??= this.#errands.problemOf(subject);
    // Else a pass beside a fast writer would never end.
    if (firstSerial > this.#errand.serial) return false;
    // The times are those of the mounts, whose clocks may be ahead.
    return this.#isHurried() || Math.abs(nowMs - lastMs) >= quietMs || nowMs - firstMs >= delayMsMax;
  }

  async #seeInode(ino: InodeNumber, { waiting, etag, sizeBytes }: UnsentInode): Promise<void> {
    this.recordCount++;
    const { claims, node, demand } = this.#errand.parts;
    const isOpen = node.parts.engine.sharing.heirOf(ino, nobody) !== null;
    if (waiting === null) {
      if (isOpen || (claims.isRecent(ino) && (!this.#isHurried() || demand.isAwaited))) return;
      const [key = ""] = etag === "" ? keyOfLocal(this.#errand, ino) : [];
      if (key !== "" && this.#errand.isInDoubt(key, this.#errand.own(key)?.etag ?? "")) return;
      this.cleanBytes += sizeBytes;
      if (this.#clean.push(ino) === originItemsMax) await this.#release();
      return;
    }
    if (isOpen || (demand.isAwaited && isBacked(this.#errand.state.inode(ino) ?? { xattrNames: [] }))) this.keptBytes += sizeBytes;
    if (!this.#see(ino, waiting)) return;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#newErrand();
    const inode = errand.entry(ino)?.waiting ? errand.state.inode(ino) : null;
    const key = inode && finalKeyOf(errand.state, inode);
    if (inode === null || key === null) return;
    const send = inode.kind === "file" ? sendFile : sendDirectory;
    const isLarge = inode.kind === "file" && inode.sizeBytes > unfrozenBytesMax;
    this.#errands.start({ subjects: [ino, key], serial: waiting.firstSerial, isLarge, run: () => send(errand, ino, key) });
  }

  async #seeKey(key: string, { gone }: OwnKey, hasInodes: boolean): Promise<void> {
    this.recordCount++;
    if (gone === null ? hasInodes : !this.#see(key, gone)) return;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#newErrand();
    const run = (): Promise<boolean> => (gone === null ? forgetStray(errand, key) : deleteKey(errand, key));
    this.#errands.start({ subjects: [key], serial: gone?.firstSerial ?? Infinity, isLarge: false, run });
  }

  /** No request for its key runs meanwhile, so the next one is younger than the doubt. */
  async #seeDoubt(doubt: Doubt): Promise<void> {
    this.recordCount++;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#newErrand();
    if (!isOver(errand, doubt)) return;
    const run = (): Promise<boolean> => errand.take({ kind: "doubt", ...doubt, untilMs: 0 });
    this.#errands.start({ subjects: [doubt.key], serial: Infinity, isLarge: false, run });
  }

  async #release(): Promise<void> {
    const inos = this.#clean.splice(0);
    if (inos.length === 0) return;
    while (this.#errands.isFull) await this.#errands.nextEnd;
    const errand = this.#newErrand();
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
