/** Answers the other site from the snapshot of our last round, and only from the shared tree. */
import { CfsError, inParallel, RecentMap, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, inlineBytesMax } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { nullOn, smallBytesMax } from "./contents.ts";
import { pageShape, weightOf } from "./item-format.ts";
import type { Place } from "./item-format.ts";
import { failureOf } from "./message-format.ts";
import type { FileRef, Listed, Piece, Question, Replies, Result, RoundId } from "./message-format.ts";
import { nodeOf } from "./nodes.ts";
import { usesOf } from "./open-files.ts";
import { slotOf } from "./round-builder.ts";
import { decode } from "./shape-format.ts";
import type { SharedTree } from "./shared-tree.ts";
import type { Site } from "./site.ts";
import { pageCountOf } from "./store.ts";

interface OfferedFile {
  readonly ino: InodeNumber;
  /** Only of one whose data may lie in its inode. */
  readonly place: Place | null;
}

const listWeightMax: number = 1 << 20;

export class Source {
  readonly site: Site;
  readonly base: SharedTree;
  /** For each page, the files of its items. */
  readonly #files = new RecentMap<number, Promise<(OfferedFile | null)[]>>(64);

  constructor(site: Site, base: SharedTree) {
    this.site = site;
    this.base = base;
  }

  async answer(id: RoundId, question: Exclude<Question, { readonly type: "hello" }>): Promise<Replies[keyof Replies]> {
    switch (question.type) {
      case "page":
        this.#mustOffer(id, question.page);
        return this.#page(question.page);
      case "read":
        return this.#read(id, question.pieces);
      case "spans":
        return this.base.contents.dataSpans(await this.#inode(id, question.file));
      case "digest":
        return this.base.contents.digest(await this.#inode(id, question.file), question.offsetBytes);
      case "list":
        return this.#list(question.names, question.after);
      case "uses":
        return usesOf(this.site.ports, this.base, question.inos);
    }
  }

  #mustOffer(id: RoundId, page: number): void {
    const { era, round, phase, offer } = this.site.store.cursor;
    if (phase !== "offering" || era !== id.era || round !== id.round || page >= pageCountOf(offer))
      throw new CfsError("RANGE", `page ${page} of round ${id.round} is not on offer`);
  }

  #page(page: number): Promise<Uint8Array> {
    const { sent, cursor } = this.site.store;
    return sent.get(slotOf(cursor.offer, page));
  }

  async #filesOf(page: number): Promise<(OfferedFile | null)[]> {
    return decode(pageShape, await this.#page(page)).map((item) => {
      if (!("node" in item) || item.node.kind !== "file") return null;
      if (item.type === "loser" || item.node.sizeBytes > inlineBytesMax) return { ino: item.ino, place: null };
      return { ino: item.ino, place: { parent: item.parent === rootInode ? this.base.root : item.parent, name: item.name } };
    });
  }

  async #find(id: RoundId, file: FileRef): Promise<OfferedFile> {
    if (file.type === "path") {
      const inode = await this.base.at(file.names);
      return inode?.kind === "file" ? { ino: inode.ino, place: null } : noSuch("file");
    }
    this.#mustOffer(id, file.page);
    return (await (this.#files.get(file.page) ?? this.#files.set(file.page, this.#filesOf(file.page))))[file.index] ?? noSuch("file");
  }

  async #inode(id: RoundId, file: FileRef): Promise<Inode> {
    return (await this.base.inode((await this.#find(id, file)).ino)) ?? noSuch("file");
  }

  async #read(id: RoundId, pieces: readonly Piece[]): Promise<Replies["read"]> {
    const results: Result<Uint8Array>[] = [];
    const files = await Promise.all(pieces.map(({ file }) => this.#find(id, file)));
    const places = files.map(({ place }) => place);
    const listed = await this.base.listDense(places, true).catch(nullOn("CORRUPT"));
    const inlines = new Map(listed?.map(({ inode }) => [inode.ino, inode.inline]));
    await inParallel(pieces.entries(), 32, async ([index, { offsetBytes, lengthBytes }]) => {
      const { ino } = files[index] as OfferedFile;
      const inline = inlines.get(ino)?.subarray(offsetBytes, offsetBytes + lengthBytes);
      try {
        const value = inline?.length === lengthBytes ? inline : await this.base.contents.read(ino, offsetBytes, lengthBytes);
        results[index] = { type: "value", value };
        this.site.counts.sentBytes += lengthBytes;
      } catch (reason) {
        results[index] = { type: "failure", ...failureOf(reason) };
      }
    });
    return results;
  }

  async #list(names: readonly Name[], after: number): Promise<Replies["list"]> {
    const { base } = this;
    const directory = await base.at(names);
    if (directory?.kind !== "directory") return noSuch("directory");
    if (hasOrigin(directory)) return { entries: [], next: null };
    const page = await base.source.page(directory.ino, after, false);
    const entries: Listed[] = [];
    let [weight, last] = [0, after];
    for (const { name, inode, cookie } of page.entries) {
      if (weight > listWeightMax && cookie !== last) return { entries, next: last };
      last = cookie;
      if (base.isHidden({ parent: directory.ino, name })) continue;
      const node = this.site.ids.outward(await nodeOf(base.source, inode));
      const isSmall = node.kind === "file" && node.sizeBytes <= smallBytesMax;
      entries.push({ name, node, hash: isSmall ? (await base.contents.digest(inode, 0)).hash : null });
      weight += weightOf(node);
    }
    return { entries, next: page.next };
  }
}

function noSuch(what: string): never {
  throw new CfsError("NOT_FOUND", `the shared directory has no such ${what}`);
}
