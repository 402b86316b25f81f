/** The bytes of files, at a cut or live: where they lie, what has changed, and their digest. */
import { createHash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { ErrorCode, InodeNumber } from "@cfs/core";
import { inlineBytesMax, live, seekData, seekHole } from "@cfs/namespace";
import type { FileSpan, Inode, SpanPage } from "@cfs/namespace";
import type { ReadResult } from "@cfs/vfs";
import { endOf, spansMax } from "./item-format.ts";
import type { Put } from "./item-format.ts";
import { readBytesMax } from "./message-format.ts";
import type { Digest } from "./message-format.ts";
import { isSameBytes } from "./nodes.ts";
import type { ReplicaPorts } from "./ports.ts";

/** Up to this size, fetching a file is cheaper than asking for its digest first. */
export const smallBytesMax: number = 1 << 16;
const digestBytes: number = 64 << 20;

/** For `catch`: null for these errors. */
export function nullOn(...codes: readonly ErrorCode[]): (reason: unknown) => null {
  return (reason) => {
    if (reason instanceof CfsError && codes.includes(reason.code)) return null;
    throw reason;
  };
}

/** Zeros stand for what lies behind the end of the file. */
export function bytesOf(result: ReadResult, lengthBytes: number): Buffer {
  const bytes = result.parts.length === 0 ? Buffer.alloc(lengthBytes) : Buffer.concat(result.parts, lengthBytes);
  result.release();
  return bytes;
}

/** The data of the spans, in parts of a given size at most. */
export function* partsOf(spans: readonly FileSpan[], bytesMax: number = readBytesMax): Generator<FileSpan, void> {
  for (const span of spans)
    for (let at = span.offsetBytes; !span.isHole && at < endOf(span); at += bytesMax)
      yield { offsetBytes: at, lengthBytes: Math.min(bytesMax, endOf(span) - at), isHole: false };
}

/** A full list joins its nearest neighbours, so the bytes between them travel too. */
export function addSpan(spans: FileSpan[], span: FileSpan): void {
  const join = (next: FileSpan, isHole: boolean): void => {
    const { offsetBytes } = spans.pop() as FileSpan;
    spans.push({ offsetBytes, lengthBytes: endOf(next) - offsetBytes, isHole });
  };
  if (span.lengthBytes <= 0) return;
  if (spans.at(-1)?.isHole === span.isHole && endOf(spans.at(-1)) === span.offsetBytes) return join(span, span.isHole);
  if (spans.push(span) <= spansMax) return;
  const all = spans.splice(0);
  const gaps = all.map(({ offsetBytes }, index) => (index === 0 ? Infinity : offsetBytes - endOf(all[index - 1])));
  const joined = new Set([...all.keys()].sort((one, other) => (gaps[one] ?? 0) - (gaps[other] ?? 0)).slice(0, spansMax / 4));
  for (const [index, next] of all.entries()) {
    if (joined.has(index)) join(next, false);
    else spans.push(next);
  }
}

export class Contents {
  readonly #ports: ReplicaPorts;
  readonly #cut: number;

  constructor(ports: ReplicaPorts, cut: number) {
    this.#ports = ports;
    this.#cut = cut;
  }

  async read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<Uint8Array> {
    if (this.#cut === live) return bytesOf(await this.#ports.vfs.liveTree.read(ino, offsetBytes, lengthBytes), lengthBytes);
    const view = this.#ports.views.viewAt(this.#cut);
    const inline = offsetBytes + lengthBytes <= inlineBytesMax ? ((await view.fetchInode(ino, true))?.inline ?? null) : null;
    if (inline !== null) return Buffer.concat([inline.subarray(offsetBytes)], lengthBytes);
    return bytesOf(await view.read(ino, offsetBytes, lengthBytes), lengthBytes);
  }

  /** The size of the file, if there is no such place. */
  async #seek({ ino, sizeBytes, allocatedBytes, hasExtents, inlineBytes }: Inode, offsetBytes: number, whence: number): Promise<number> {
    if (offsetBytes >= sizeBytes) return sizeBytes;
    if (!hasExtents) return whence === seekHole ? inlineBytes : offsetBytes < inlineBytes ? offsetBytes : sizeBytes;
    if (allocatedBytes === sizeBytes) return whence === seekHole ? sizeBytes : offsetBytes;
    const { vfs, views } = this.#ports;
    const seek = async (): Promise<number> => (this.#cut === live ? vfs.liveTree : views.viewAt(this.#cut)).seek(ino, offsetBytes, whence);
    return Math.min(sizeBytes, (await seek().catch(nullOn("NO_DEVICE"))) ?? sizeBytes);
  }

  async dataSpans(inode: Inode): Promise<FileSpan[]> {
    const spans: FileSpan[] = [];
    for (let at = 0; inode.kind === "file" && at < inode.sizeBytes;) {
      const offsetBytes = await this.#seek(inode, at, seekData);
      at = await this.#seek(inode, offsetBytes, seekHole);
      addSpan(spans, { offsetBytes, lengthBytes: at - offsetBytes, isHole: false });
    }
    return spans;
  }

  async whole(inode: Inode): Promise<Pick<Put, "content" | "spans">> {
    return { content: "whole", spans: await this.dataSpans(inode) };
  }

  /** What leads from the inode as it was in `before` to the one here. */
  async since(before: Contents, older: Inode, newer: Inode): Promise<Pick<Put, "content" | "spans">> {
    const { ino, sizeBytes } = newer;
    const spans: FileSpan[] = [];
    const hasExtents = older.hasExtents && newer.hasExtents;
    if (!hasExtents && !(await this.#hasSameHead(before, older, newer))) return this.whole(newer);
    for (let from = hasExtents ? 0 : null; from !== null;) {
      const page: SpanPage = await this.#ports.history.spans(ino, { older: before.#cut, newer: this.#cut }, from);
      for (const span of page.spans) addSpan(spans, { ...span, lengthBytes: Math.min(span.lengthBytes, sizeBytes - span.offsetBytes) });
      from = page.next;
    }
    return { content: spans.length === 0 && older.sizeBytes === sizeBytes ? "same" : "spans", spans };
  }

  /** For inline data. True if both have the same bytes there, and no others. */
  async #hasSameHead(before: Contents, older: Inode, newer: Inode): Promise<boolean> {
    if (older.sizeBytes !== newer.sizeBytes) return false;
    const lengthBytes = Math.max(endOf((await before.dataSpans(older)).at(-1)), endOf((await this.dataSpans(newer)).at(-1)));
    if (lengthBytes === 0 || lengthBytes > inlineBytesMax) return lengthBytes === 0;
    return isSameBytes(...(await Promise.all([before.read(older.ino, 0, lengthBytes), this.read(newer.ino, 0, lengthBytes)])));
  }

  /** Of one step of the file. Holes count as zeros. */
  async digest(inode: Inode, offsetBytes: number): Promise<Digest> {
    const hash = createHash("sha256");
    const endBytes = Math.min(inode.sizeBytes, offsetBytes + digestBytes);
    for (let at = offsetBytes; at < endBytes; at += readBytesMax)
      hash.update(await this.read(inode.ino, at, Math.min(readBytesMax, endBytes - at)));
    return { hash: hash.digest("base64"), nextBytes: await this.#seek(inode, endBytes, seekData) };
  }

  /** Compares with a file of the same size. */
  async matches(inode: Inode, otherDigest: (offsetBytes: number) => Promise<Digest>): Promise<boolean> {
    for (let at = 0; at < inode.sizeBytes;) {
      const [own, other] = await Promise.all([this.digest(inode, at), otherDigest(at)]);
      if (own.hash !== other.hash) return false;
      at = Math.max(at + digestBytes, Math.min(own.nextBytes, other.nextBytes));
    }
    return true;
  }
}
