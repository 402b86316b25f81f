/**
 * A retention default locks no file that is open. A file that is open on the other site must wait
 * too, or its later bytes could never arrive. So its copy has a mark until it is closed there, and
 * equal here. The mark is durable, because the wait outlasts cuts, pauses and kills.
 *
 * Invariant: each marked file is on the list in the state folder.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isSealed, openElsewhereName, openElsewhereValue } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { nullOn } from "./contents.ts";
import { Edit, superuser } from "./edit.ts";
import { inoShape, pageItemsMax } from "./item-format.ts";
import type { Item, Put } from "./item-format.ts";
import type { FileUse } from "./message-format.ts";
import { contentTagOf, ctimeOf } from "./nodes.ts";
import type { Ask } from "./peer.ts";
import type { ReplicaPorts } from "./ports.ts";
import { decode, encode, listOf } from "./shape-format.ts";
import type { SharedTree } from "./shared-tree.ts";
import type { Store } from "./store.ts";

const listName = "trusted.cfs.open";
/** The list must fit into an attribute. */
const markedMax = 4_096;
const listShape = listOf(inoShape, markedMax);
const unknown: FileUse = { isOpen: true, tag: "" };

/** On the sender. It says nothing about a file that the other site has not been offered. */
export async function usesOf(ports: ReplicaPorts, base: SharedTree, inos: readonly InodeNumber[]): Promise<(FileUse | null)[]> {
  const places = await Promise.all(inos.map(async (ino) => base.placeOf(await base.inode(ino))));
  const inside = inos.filter((_, index) => places[index] !== null);
  const open = new Set(await ports.cluster.openAmong(inside));
  const useOf = async (ino: InodeNumber, index: number): Promise<FileUse | null> => {
    const inode = places[index] === null ? null : await ports.vfs.liveTree.inode(ino);
    return inode === null || inode.nlink === 0 ? null : { isOpen: open.has(ino), tag: contentTagOf(inode) };
  };
  return Promise.all(inos.map(useOf));
}

/** A lock cannot be undone, so a file about which the other site cannot tell counts as open. */
async function askUses(ask: Ask, inos: readonly InodeNumber[]): Promise<readonly (FileUse | null)[]> {
  try {
    return await ask<"uses">({ type: "uses", inos });
  } catch (reason) {
    const { code, text } = CfsError.from(reason);
    // Release 0.2.0 does not know the question, and will never tell.
    const isOldRelease = code === "CORRUPT" && text.includes("an unknown tag");
    return inos.map(() => (isOldRelease ? null : unknown));
  }
}

function isSettled(use: FileUse | null | undefined, tag: string): boolean {
  return use === null || use === undefined || (!use.isOpen && use.tag === tag);
}

export class OpenFiles {
  readonly #ports: ReplicaPorts;
  readonly #store: Store;

  constructor(ports: ReplicaPorts, store: Store) {
    this.#ports = ports;
    this.#store = store;
  }

  /** Of a page: their files that are open, or have changed again. */
  async unsettledIn(items: readonly Item[], ask: Ask): Promise<Set<InodeNumber>> {
    const puts = items.filter((item): item is Put => item.type === "put" && item.node.kind === "file");
    if (puts.length === 0 || !(await this.#ports.cluster.hasRetentionDefault())) return new Set();
    const inos = puts.map(({ ino }) => ino);
    const uses = await askUses(ask, inos);
    return new Set(puts.filter(({ node }, index) => !isSettled(uses[index], contentTagOf(node))).map(({ ino }) => ino));
  }

  async #listed(): Promise<readonly InodeNumber[]> {
    const stored = await this.#ports.vfs.liveTree.xattr(this.#store.folder, listName);
    return stored === null ? [] : decode(listShape, stored);
  }

  async #list(inos: readonly InodeNumber[]): Promise<void> {
    await this.#store.sync();
    await this.#ports.vfs.liveTree.setXattr(this.#store.folder, listName, encode(listShape, inos), superuser);
    await this.#store.sync();
  }

  /** The ctime stays, because it tells who has changed the file. */
  #setMark(inode: Inode, value: Uint8Array | null): Promise<void> {
    return new Edit(this.#ports.vfs.liveTree, inode, ctimeOf(inode)).setXattr(openElsewhereName, value);
  }

  async mark(inode: Inode): Promise<void> {
    if (isSealed(inode) || inode.xattrNames.includes(openElsewhereName)) return;
    const listed = await this.#listed();
    if (!listed.includes(inode.ino)) {
      if (listed.length === markedMax) return;
      await this.#list([...listed, inode.ino]);
    }
    await this.#setMark(inode, openElsewhereValue(inode.ino));
  }

  /** Takes the mark from the files that have settled. Without `ask`, from all. */
  async release(ask: Ask | null): Promise<void> {
    const listed = await this.#listed();
    const left: InodeNumber[] = [];
    for (let at = 0; at < listed.length; at += pageItemsMax) {
      const ours = listed.slice(at, at + pageItemsMax);
      const partners = await Promise.all(ours.map((ino) => this.#store.theirsFor(ino)));
      const theirs = partners.filter((ino) => ino !== null);
      const uses = ask === null ? [] : await askUses(ask, theirs);
      for (const [index, ino] of ours.entries()) {
        const partner = partners[index] ?? null;
        if (!(await this.#releaseOne(ino, partner === null ? null : uses[theirs.indexOf(partner)]))) left.push(ino);
      }
    }
    if (left.length < listed.length) await this.#list(left);
  }

  /** False if it keeps its mark. */
  async #releaseOne(ino: InodeNumber, use: FileUse | null | undefined): Promise<boolean> {
    const inode = await this.#ports.vfs.liveTree.inode(ino);
    if (inode === null || inode.nlink === 0 || !inode.xattrNames.includes(openElsewhereName)) return true;
    if (!isSettled(use, contentTagOf(inode))) return false;
    return (await this.#setMark(inode, null).catch(nullOn("AGAIN", "NOT_PERMITTED"))) !== null;
  }
}
