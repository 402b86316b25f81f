/**
 * The durable state of a replica, in `/.cfs-sites/ID`.
 *
 * Invariant: files become durable first, then the tables that speak of them, then the cursor. After
 * any error the store is opened anew, which forgets all that was not saved.
 */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { markOf, pagesOf } from "@cfs/vfs";
import type { LiveTree } from "@cfs/vfs";
import { nullOn } from "./contents.ts";
import { superuser } from "./edit.ts";
import { pageShape } from "./item-format.ts";
import type { Item, Place } from "./item-format.ts";
import type { Offer } from "./message-format.ts";
import type { ReplicaSettings } from "./ports.ts";
import type { ReplicaRules } from "./rules.ts";
import { decode, encode } from "./shape-format.ts";
import { stateFolder } from "./shared-tree.ts";
import { isScrap, Scrap } from "./site-drafts.ts";
import { InodeTable, Spool } from "./state-files.ts";
import { cursorShape, receiptShape } from "./state-format.ts";
import type { Cursor, Outcome } from "./state-format.ts";

/** What a merge knows about a local inode. It counts until the next round has been made. */
export const fact = {
  /** The other site lacks what our base has of it. */
  missed: 1,
  /** That is so because of a removal there. */
  removedThere: 2,
  /** It has got their content. */
  taken: 4,
  /** It keeps its content against theirs, or as a directory its place. */
  kept: 8,
} as const;

const factsEnd = 16;
const cursorName = "trusted.cfs.cursor";
const fileNames = ["ours-by-theirs", "theirs-by-ours", "facts", "sent", "received"] as const;
type Files = Readonly<Record<(typeof fileNames)[number], InodeNumber>>;

/** Finds or makes something that only root can reach. */
async function ownNode(tree: LiveTree, at: Place, kind: "file" | "directory"): Promise<InodeNumber> {
  const node = { kind, mode: kind === "file" ? 0o600 : 0o700, umask: 0, rdev: 0, target: null };
  if ((await tree.child(at.parent, at.name)) === null) await tree.make(at, node, superuser).catch(nullOn("EXISTS"));
  const inode = await tree.child(at.parent, at.name);
  if (inode?.kind === kind && inode.uid === 0 && (inode.mode & 0o022) === 0) return inode.ino;
  throw new CfsError("NOT_PERMITTED", `replication needs ${at.name} as a ${kind} that only root can change`, {
    details: { next: "correct the owners and modes of /.cfs-sites and /.cfs-conflicts, or move them away" },
  });
}

export async function ownFolder(tree: LiveTree, name: Name, id: string): Promise<InodeNumber> {
  return ownNode(tree, { parent: await ownNode(tree, { parent: tree.root, name }, "directory"), name: id as Name }, "directory");
}

export function pageCountOf({ putPages, dropPages }: Offer): number {
  return putPages + dropPages;
}

export class Store {
  readonly folder: InodeNumber;
  readonly scrap: Scrap;
  readonly sent: Spool;
  readonly received: Spool;
  /** Fails if the servers have refused any change since the store was opened. */
  readonly sync: () => Promise<void>;
  /** Always durable. */
  cursor: Cursor;
  readonly #tree: LiveTree;
  readonly #settings: ReplicaSettings;
  readonly #rules: ReplicaRules;
  readonly #ours: InodeTable;
  readonly #theirs: InodeTable;
  readonly #facts: InodeTable;
  readonly #vouchers: InodeTable;

  private constructor(tree: LiveTree, settings: ReplicaSettings, rules: ReplicaRules, folder: InodeNumber, files: Files) {
    this.#tree = tree;
    this.#settings = settings;
    this.#rules = rules;
    this.folder = folder;
    this.sync = tree.watchDurability();
    this.cursor = this.#firstCursor(0);
    this.#ours = new InodeTable(tree, files["ours-by-theirs"]);
    this.#theirs = new InodeTable(tree, files["theirs-by-ours"]);
    this.#facts = new InodeTable(tree, files.facts);
    this.#vouchers = new InodeTable(tree, files.facts, true);
    this.scrap = new Scrap(tree, folder);
    this.sent = new Spool(tree, files.sent);
    this.received = new Spool(tree, files.received);
  }

  static async open(tree: LiveTree, settings: ReplicaSettings, rules: ReplicaRules): Promise<Store> {
    await tree.watchDurability()();
    let parent = await ownFolder(tree, stateFolder, settings.id);
    const stored = await tree.xattr(parent, cursorName);
    const cursor = stored && decode(cursorShape, stored);
    const isLocked = await giveUpIfLocked(tree, parent, settings.id);
    if (isLocked) parent = await ownFolder(tree, stateFolder, settings.id);
    await removeFiles(tree, parent, (name) => (cursor?.round ?? 0) === 0 || isScrap(name));
    const files: Record<string, InodeNumber> = {};
    for (const name of fileNames) files[name] = await ownNode(tree, { parent, name: name as Name }, "file");
    const store = new Store(tree, settings, rules, parent, files as Files);
    store.cursor = cursor ?? store.cursor;
    if (isLocked) await store.beginEra(store.cursor.era + 1);
    return store;
  }

  static async remove(tree: LiveTree, id: string): Promise<void> {
    const sync = tree.watchDurability();
    const folder = await tree.existing(await ownFolder(tree, stateFolder, id));
    await removeFiles(tree, folder.ino, () => true);
    await tree.unlink(folder, { parent: folder.parent as InodeNumber, name: id as Name }, superuser).catch(nullOn("NOT_EMPTY"));
    await sync();
  }

  #firstCursor(era: number): Cursor {
    const phase = this.#settings.isFirst ? "holding" : "offering";
    const offer = { putPages: 0, dropPages: 0, dataBytes: 0 };
    return { era, round: 0, phase, offer, base: 0, complete: 0, stampMs: 0, donePages: 0, doneBytes: 0, owesAnswer: true, problem: null };
  }

  /** The store must be opened anew afterwards. */
  beginEra(era: number): Promise<void> {
    return this.save({ ...this.#firstCursor(era), complete: this.cursor.complete, stampMs: this.cursor.stampMs + 1 });
  }

  save(change: Partial<Cursor>): Promise<void> {
    const cursor = { ...this.cursor, ...change };
    const makeDurable = async (): Promise<void> => {
      await this.sync();
      for (const table of [this.#ours, this.#theirs, this.#facts, this.#vouchers]) await table.flush(this.sync);
      await this.sync();
    };
    return this.#rules.checkpoint(makeDurable, async () => {
      await this.#tree.setXattr(this.folder, cursorName, encode(cursorShape, cursor), superuser);
      await this.sync();
      this.cursor = cursor;
    });
  }

  /** A pair counts only if both tables have it. The inode may be gone, or outside by now. */
  async oursFor(theirs: InodeNumber): Promise<InodeNumber | null> {
    if (theirs === rootInode) return this.#settings.root;
    const ours = (await this.#ours.get(theirs)) as InodeNumber;
    return ours !== 0 && ours !== this.#settings.root && (await this.#theirs.get(ours)) === theirs ? ours : null;
  }

  async placeFor(theirs: Place): Promise<Place | null> {
    const parent = await this.oursFor(theirs.parent);
    return parent === null ? null : { parent, name: theirs.name };
  }

  async theirsFor(ours: InodeNumber): Promise<InodeNumber | null> {
    if (ours === this.#settings.root) return rootInode;
    const theirs = (await this.#theirs.get(ours)) as InodeNumber;
    return theirs !== 0 && (await this.#ours.get(theirs)) === ours ? theirs : null;
  }

  async isPaired(ours: InodeNumber): Promise<boolean> {
    return (await this.theirsFor(ours)) !== null;
  }

  /**
   * Whether this version of a file has the content that the other site has sent. Its ctime tells
   * that, until a lock or a flag ends the mark. Then a voucher does, which names the new ctime.
   */
  async isTheirs(inode: Inode): Promise<boolean> {
    return markOf(inode.ctimeNsec) === "done" || (await this.#vouchers.get(inode.ino)) === voucherOf(inode);
  }

  vouchFor(inode: Inode): Promise<void> {
    return this.#vouchers.set(inode.ino, voucherOf(inode));
  }

  async pair(theirs: InodeNumber, ours: InodeNumber): Promise<void> {
    await this.#ours.set(theirs, ours);
    await this.#theirs.set(ours, theirs);
  }

  async #factsOf(ino: InodeNumber): Promise<number> {
    const value = await this.#facts.get(ino);
    return Math.floor(value / factsEnd) === this.cursor.round ? value % factsEnd : 0;
  }

  /** Whether any of these facts holds. */
  async knows(ino: InodeNumber, facts: number): Promise<boolean> {
    return ((await this.#factsOf(ino)) & facts) !== 0;
  }

  async learn(ino: InodeNumber, facts: number): Promise<void> {
    await this.#facts.set(ino, this.cursor.round * factsEnd + ((await this.#factsOf(ino)) | facts));
  }

  /** The pages of their last round, the last one first. */
  async *receipts(): AsyncGenerator<{ readonly item: Item; readonly outcome: Outcome }[], void> {
    for (let number = pageCountOf(this.cursor.offer) - 1; number >= 0; number--) {
      const { page, outcomes } = decode(receiptShape, await this.received.get(number));
      yield decode(pageShape, page).map((item, index) => ({ item, outcome: outcomes[index] ?? "failed" }));
    }
  }
}

/** It has 52 bits, and is never 0. */
function voucherOf({ ctimeSec, ctimeNsec }: Inode): number {
  return (Math.abs(ctimeSec) % 2 ** 22) * 2 ** 30 + ctimeNsec + 1;
}

/**
 * A retention default of release 0.2.0 may have locked the state. Its folder can still be renamed.
 */
async function giveUpIfLocked(tree: LiveTree, ino: InodeNumber, id: string): Promise<boolean> {
  const files = await Promise.all(fileNames.map(async (name) => tree.child(ino, name as Name)));
  if (!files.some((file) => file !== null && isSealed(file))) return false;
  const parent = (await tree.existing(ino)).parent as InodeNumber;
  await tree.rename(ino, { parent, name: id as Name }, { parent, name: `${id}.locked-${ino}` as Name }, superuser);
  return true;
}

/** A draft that release 0.2.0 has locked stays. */
async function removeFiles(tree: LiveTree, parent: InodeNumber, mustGo: (name: Name) => boolean): Promise<void> {
  for await (const entries of pagesOf(tree, await tree.existing(parent), false))
    for (const { name, inode } of entries) if (mustGo(name) && !isSealed(inode)) await tree.unlink(inode, { parent, name }, superuser);
}
