/**
 * The end of the journal while native code writes there (decision 0076).
 *
 * Invariants: the journal has nothing in flight when a loan begins, and ends the loan before it
 * writes or changes the copies of the file. A descriptor stays open until its last write has ended.
 */
import { assert } from "@cfs/core";
import type { JournalEnd, LoanNews } from "@cfs/native";
import type { IoFile } from "../device/io.ts";
import type { FileCopy, LogFile } from "./journal-file.ts";
import { blockBytes, decodeRecord, recordHeaderBytes, recordSpanBytes, roundUp } from "./journal-format.ts";
import type { Crc32c } from "./journal-format.ts";
import type { JournalTail, TailChunk } from "./journal-tail.ts";

export interface LentRecord {
  readonly fileId: number;
  readonly offsetBytes: number;
  /** Borrowed. */
  readonly head: Uint8Array;
  readonly payloadBytes: number;
}

export interface JournalBorrower {
  /** It leaves so much at the end of the file. */
  readonly reserveBytes: number;
  begin(end: JournalEnd): boolean;
  end(target: Uint8Array): LoanNews;
  /** The journal has its end back. It has these durable records more. */
  onEnded(records: readonly LentRecord[], news: LoanNews): void;
}

interface Loan {
  readonly borrower: JournalBorrower;
  readonly file: LogFile;
  readonly copies: readonly FileCopy[];
  readonly chunk: TailChunk;
  readonly lastIndex: number;
}

export interface EndedLoan extends Loan {
  readonly news: LoanNews;
  readonly records: readonly LentRecord[];
}

/** Less is not worth a loan. */
const roomBytesMin = 8 * blockBytes;

export class JournalLoans {
  readonly #tail: JournalTail;
  readonly #crc32c: Crc32c;
  readonly #recall: () => void;
  readonly #descriptors: WeakMap<IoFile, JournalEnd["copies"][number]> = new WeakMap();
  readonly #lastWrites: WeakMap<IoFile, Promise<boolean> | undefined> = new WeakMap();
  #loan: Loan | null = null;

  constructor(tail: JournalTail, crc32c: Crc32c, recall: () => void) {
    this.#tail = tail;
    this.#crc32c = crc32c;
    this.#recall = recall;
  }

  begin(borrower: JournalBorrower, file: LogFile, { lastIndex, beginIndex }: Pick<JournalEnd, "lastIndex" | "beginIndex">): boolean {
    assert(this.#loan === null, "the end of a journal is lent once");
    const { fileId, nonce, isBlank, sizeBytes } = file.header;
    const leftBytes = sizeBytes - file.endBytes - roundUp(borrower.reserveBytes, blockBytes);
    const copies = file.copies.flatMap((copy) => this.#descriptorOf(copy.file) ?? []);
    // The writer begins each file itself.
    if (file.firstIndex === 0 || leftBytes < roomBytesMin || copies.length < file.copies.length) return false;
    const chunk = this.#tail.room(fileId, file.endBytes, roomBytesMin);
    const roomBytes = Math.min(leftBytes, chunk.bytes.length - chunk.usedBytes);
    if (!borrower.begin({ fileId, nonce, isBlank, offsetBytes: file.endBytes, roomBytes, lastIndex, beginIndex, copies })) return false;
    this.#loan = { borrower, file, copies: [...file.copies], chunk, lastIndex };
    return true;
  }

  #descriptorOf(file: IoFile): JournalEnd["copies"][number] | undefined {
    assert(file.options.dataSync, "a write of the journal needs no sync");
    file.lend?.((fd, cipher) => {
      this.#descriptors.set(file, { fd, cipher });
      return async () => {
        this.#descriptors.delete(file);
        this.#recall();
        await this.#lastWrites.get(file);
      };
    });
    return this.#descriptors.get(file);
  }

  /** File and chunk then end behind the durable frames. The one in flight lies behind these. */
  end(): EndedLoan | null {
    const loan = this.#loan;
    if (loan === null) return null;
    this.#loan = null;
    const { borrower, file, chunk, copies } = loan;
    const bytes = chunk.bytes.subarray(chunk.usedBytes);
    const news = borrower.end(bytes);
    for (const [at, copy] of copies.entries()) this.#lastWrites.set(copy.file, news.flight[at]);
    const records = this.#recordsIn(bytes.subarray(0, news.durableBytes), loan);
    chunk.usedBytes += news.durableBytes;
    file.endBytes += news.durableBytes;
    file.sentBytes = file.endBytes;
    file.lastIndex = news.lastIndex;
    return { ...loan, news, records };
  }

  /** Reads them as a start does, so memory gets what the drives have. */
  #recordsIn(bytes: Buffer, { file, lastIndex }: Loan): LentRecord[] {
    const records: LentRecord[] = [];
    for (let at = 0; at < bytes.length;) {
      const info = decodeRecord(bytes, at, file.header, file.endBytes + at, this.#crc32c);
      assert(info?.index === lastIndex + records.length + 1, "native code has continued the journal");
      const { offsetBytes, headBytes, payloadBytes } = info;
      const head = bytes.subarray(at + recordHeaderBytes, at + recordHeaderBytes + headBytes);
      records.push({ fileId: file.fileId, offsetBytes, head, payloadBytes });
      at += recordSpanBytes(headBytes, payloadBytes);
      if (bytes[at] === 0) at = roundUp(at, blockBytes);
    }
    return records;
  }
}
