/**
 * Fetches the bytes of files ahead of the merge: many small files in one request, and many requests
 * at once. Files are taken in the order in which they were wanted, and any may be passed over.
 */
import { CfsError, Fifo } from "@cfs/core";
import type { FileSpan } from "@cfs/namespace";
import { partsOf } from "./contents.ts";
import type { Chunk } from "./edit.ts";
import { pageItemsMax } from "./item-format.ts";
import { piecesMax, readBytesMax } from "./message-format.ts";
import type { ItemRef, Piece, Replies } from "./message-format.ts";
import type { Ask } from "./peer.ts";
import { malformed } from "./shape-format.ts";

interface Wanted {
  readonly file: ItemRef;
  readonly parts: Generator<FileSpan, void>;
  next: FileSpan | void;
}

interface Batch {
  readonly pieces: readonly (Piece & { readonly file: ItemRef })[];
  readonly reply: Promise<Replies["read"]>;
  taken: number;
}

/** Fills 2.5 Gbit/s at a round trip of 100 ms. */
const batchesMax = 32;

const orderOf = ({ page, index }: ItemRef): number => page * pageItemsMax + index;

export class Downloads {
  readonly #ask: Ask;
  readonly #onBytes: (count: number) => void;
  readonly #wanted = new Fifo<Wanted>();
  readonly #batches: Batch[] = [];
  /** Tells that a file is asked for in the way in which it was wanted. */
  readonly #planned = new WeakSet<readonly FileSpan[]>();

  constructor(ask: Ask, onBytes: (count: number) => void) {
    this.#ask = ask;
    this.#onBytes = onBytes;
  }

  want(files: readonly { readonly file: ItemRef; readonly spans: readonly FileSpan[] }[]): void {
    for (const { file, spans } of files) {
      const parts = partsOf(spans);
      this.#planned.add(spans);
      this.#wanted.push({ file, parts, next: parts.next().value });
    }
    this.#fill(0);
  }

  #fill(orderMin: number): void {
    while (this.#batches.length < batchesMax) {
      const pieces: Batch["pieces"][number][] = [];
      let bytes = 0;
      for (let one = this.#wanted.first; one !== undefined && pieces.length < piecesMax; one = this.#wanted.first) {
        if (one.next === undefined || orderOf(one.file) < orderMin) this.#wanted.shift();
        else if ((bytes += one.next.lengthBytes) > readBytesMax) break;
        else {
          pieces.push({ file: one.file, offsetBytes: one.next.offsetBytes, lengthBytes: one.next.lengthBytes });
          one.next = one.parts.next().value;
        }
      }
      if (pieces.length === 0) return;
      const reply = this.#ask<"read">({ type: "read", pieces });
      // Nobody meets the error of a batch that is passed over.
      reply.catch(() => undefined);
      this.#batches.push({ pieces, reply, taken: 0 });
    }
  }

  /** Fails with NO_DATA if the other site cannot read this file. */
  async *take(file: ItemRef, spans: readonly FileSpan[]): AsyncGenerator<Chunk, void> {
    if (spans.length === 0) return;
    if (!this.#planned.delete(spans)) {
      const apart = new Downloads(this.#ask, this.#onBytes);
      apart.want([{ file, spans }]);
      return yield* apart.take(file, spans);
    }
    const order = orderOf(file);
    for (let batch = this.#batches[0]; batch !== undefined; batch = this.#batches[0]) {
      const piece = batch.pieces[batch.taken];
      if (piece === undefined) {
        this.#batches.shift();
        this.#fill(order);
        continue;
      }
      if (orderOf(piece.file) > order) return;
      const index = batch.taken++;
      if (orderOf(piece.file) < order) continue;
      const result = (await batch.reply)[index] ?? malformed("too few pieces");
      if (result.type === "failure") throw new CfsError("NO_DATA", `the other site cannot read it: ${result.text}`);
      if (result.value.length !== piece.lengthBytes) malformed("a piece of the wrong size");
      this.#onBytes(piece.lengthBytes);
      yield { offsetBytes: piece.offsetBytes, bytes: result.value };
    }
  }
}
