/** The content of one item of their round: compares with it, and writes it to local files. */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { FileSpan, Inode } from "@cfs/namespace";
import type { Version } from "./conflict-folder.ts";
import { smallBytesMax } from "./contents.ts";
import { Edit } from "./edit.ts";
import type { Chunk } from "./edit.ts";
import { mustFit } from "./free-space.ts";
import { dataBytesOf, endOf } from "./item-format.ts";
import type { Loser, Place, Put } from "./item-format.ts";
import type { Merge } from "./merge.ts";
import type { ItemRef } from "./message-format.ts";
import { isSameBytes, isSameKind } from "./nodes.ts";
import type { SharedTree } from "./shared-tree.ts";

const memoryBytesMax: number = 8 << 20;
const progressName = "trusted.cfs.received";
const progressMs = 5_000;

export class TheirFile {
  readonly #merge: Merge;
  readonly #file: ItemRef;
  readonly #item: Put | Loser;
  #wholeSpans: readonly FileSpan[] | null;
  #fetched: { readonly spans: readonly FileSpan[]; readonly chunks: readonly Chunk[] } | null = null;

  constructor(merge: Merge, file: ItemRef, item: Put | Loser) {
    this.#merge = merge;
    this.#file = file;
    this.#item = item;
    this.#wholeSpans = item.type === "loser" || item.content === "whole" || item.node.sizeBytes === 0 ? item.spans : null;
  }

  async wholeSpans(): Promise<readonly FileSpan[]> {
    return (this.#wholeSpans ??= await this.#merge.ask<"spans">({ type: "spans", file: this.#file }).catch(unreadable));
  }

  async #chunks(spans: readonly FileSpan[]): Promise<readonly Chunk[]> {
    if (this.#fetched?.spans === spans) return this.#fetched.chunks;
    const chunks: Chunk[] = [];
    for await (const chunk of this.#merge.downloads.take(this.#file, spans)) chunks.push(chunk);
    this.#fetched = { spans, chunks };
    return chunks;
  }

  async equals({ contents }: SharedTree, inode: Inode): Promise<boolean> {
    const { node } = this.#item;
    if (node.kind !== "file" || inode.kind !== "file") return isSameKind(node, inode);
    if (node.sizeBytes !== inode.sizeBytes) return false;
    if (node.sizeBytes > smallBytesMax || this.#wholeSpans !== this.#item.spans)
      return contents.matches(inode, (offsetBytes) =>
        this.#merge.ask<"digest">({ type: "digest", file: this.#file, offsetBytes }).catch(unreadable),
      );
    const all = new Uint8Array(node.sizeBytes);
    for (const { offsetBytes, bytes } of await this.#chunks(this.#item.spans)) all.set(bytes, offsetBytes);
    return all.length === 0 || isSameBytes(all, await contents.read(inode.ino, 0, all.length));
  }

  get version(): Version {
    const fill = async (edit: Edit): Promise<void> => {
      const spans = await this.wholeSpans();
      const chunks = this.#fetched?.spans === spans ? this.#fetched.chunks : this.#merge.downloads.take(this.#file, spans);
      for await (const chunk of chunks) await edit.write(chunk);
    };
    return { node: this.#item.node, fill };
  }

  /** A new inode with these spans. A large one notes its progress, and goes on from there. */
  async draft(at: Place, spans: readonly FileSpan[], beside?: InodeNumber): Promise<Edit> {
    const { tree, busy, store, downloads, site } = this.#merge;
    const make = async (): Promise<Edit> => {
      await Edit.discard(tree, at, busy);
      return Edit.make(tree, at, this.#item.node, busy, beside);
    };
    if (dataBytesOf(spans) <= memoryBytesMax) {
      const [chunks, edit] = [await this.#chunks(spans), await make()];
      for (const chunk of chunks) await edit.write(chunk);
      return edit;
    }
    const old = await tree.child(at.parent, at.name);
    const name = `${progressName}.${dataBytesOf(spans)}`;
    const progress = old !== null && (await this.#merge.isLeftOver(old)) ? await tree.xattr(old.ino, name) : null;
    const edit = old === null || progress === null ? await make() : new Edit(tree, old, busy);
    const rest = progress === null ? spans : spansFrom(spans, Number(Buffer.from(progress).toString()));
    if (progress === null) await mustFit(site.ports, at.parent, dataBytesOf(spans), beside === undefined ? this.#item.node : null);
    site.counts.doneBytes += dataBytesOf(spans) - dataBytesOf(rest);
    let notedMs = site.ports.clock.monotonicMs();
    for await (const chunk of downloads.take(this.#file, rest)) {
      await site.ports.turn();
      await edit.write(chunk);
      if (site.ports.clock.monotonicMs() < notedMs + progressMs) continue;
      await store.save({});
      await edit.setXattr(name, Buffer.from(`${chunk.offsetBytes + chunk.bytes.length}`));
      notedMs = site.ports.clock.monotonicMs();
    }
    return edit;
  }

  /** Fetches all first. The result writes them without the link, so no outage tears a file. */
  async prepare(spans: readonly FileSpan[], target: InodeNumber): Promise<(edit: Edit) => Promise<void>> {
    const { tree, store, now } = this.#merge;
    if (dataBytesOf(spans) <= memoryBytesMax) {
      const chunks = await this.#chunks(spans);
      return async (edit) => {
        for (const chunk of chunks) await edit.write(chunk);
      };
    }
    const at = this.#merge.draftOf(store.folder, this.#item.ino);
    const draft = await this.draft(at, spans, target);
    await store.sync();
    return async (edit) => {
      await edit.clone(now, await tree.existing(draft.inode.ino), spans);
      await draft.unlink(at);
    };
  }
}

/** Damage of one file there is no failure of the round. */
function unreadable(reason: unknown): never {
  const { code, text } = CfsError.from(reason);
  throw code === "CORRUPT" || code === "IO" ? new CfsError("NO_DATA", text) : reason;
}

function spansFrom(spans: readonly FileSpan[], beginBytes: number): FileSpan[] {
  return spans
    .filter((span) => endOf(span) > beginBytes)
    .map((span) => (span.offsetBytes >= beginBytes ? span : { ...span, offsetBytes: beginBytes, lengthBytes: endOf(span) - beginBytes }));
}
