/**
 * Records in which term each payload of a shard was committed.
 *
 * Extents name a payload by the index of its entry. A node can have another payload at that index,
 * from a leader that lost its term before it committed the entry. Only index and term together
 * identify the bytes, and the log forgets the term when it is compacted.
 *
 * | firstIndex varint | term varint | …      (one pair for each term with payloads, oldest first)
 */
import type { ByteReader, ByteWriter } from "@cfs/core";

export class PayloadTerms {
  #spans: { readonly firstIndex: number; readonly term: number }[] = [];

  /** Reads to the end of `reader`. */
  static read(reader: ByteReader): PayloadTerms {
    const terms = new PayloadTerms();
    while (reader.remaining > 0) terms.#spans.push({ firstIndex: reader.varint(), term: reader.varint() });
    return terms;
  }

  write(writer: ByteWriter): ByteWriter {
    for (const { firstIndex, term } of this.#spans) writer.varint(firstIndex).varint(term);
    return writer;
  }

  get lastTerm(): number {
    return this.#spans.at(-1)?.term ?? 0;
  }

  /** Notes the first payload of a term. Earlier terms are dropped when no file uses them. */
  begin(firstIndex: number, term: number, areEarlierInUse: boolean): void {
    this.#spans = [...(areEarlierInUse ? this.#spans : []), { firstIndex, term }];
  }

  /** Returns 0 for a payload that is older than this record. */
  termOf(index: number): number {
    return this.#spans.findLast(({ firstIndex }) => firstIndex <= index)?.term ?? 0;
  }
}
