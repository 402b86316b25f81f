/**
 * The first pages of many directories, for a mount before 0.5.0. It has leases on them, and no
 * change of them on its way. The server leaves out what it cannot give at once.
 *
 *     request   | count v | directory v | …
 *     reply     | directory v | page as in reply-format.ts, length first | …
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readList } from "@cfs/namespace";

export interface FirstPagesRequest {
  readonly kind: "firstPages";
  readonly parents: readonly InodeNumber[];
}

export const firstPagesMax = 64;
/** Of all pages in one reply. */
export const firstPagesEntriesMax = 1_024;

export function writeFirstPagesRequest(writer: ByteWriter, { parents }: FirstPagesRequest): void {
  writer.varints(parents);
}

export function readFirstPagesRequest(reader: ByteReader): FirstPagesRequest {
  const count = reader.varint();
  if (count > firstPagesMax) throw new CfsError("CORRUPT", `${count} directories were asked for; at most ${firstPagesMax} are possible`);
  return { kind: "firstPages", parents: readList(reader, count, () => reader.varint() as InodeNumber) };
}

export function encodeFirstPages(pages: ReadonlyMap<InodeNumber, Uint8Array>): Uint8Array {
  const writer = new ByteWriter(8192);
  for (const [parent, page] of pages) writer.varint(parent).bytes(page);
  return writer.lend();
}

export function decodeFirstPages(body: Uint8Array): Map<InodeNumber, Uint8Array> {
  const reader = new ByteReader(body, "first pages");
  const pages = new Map<InodeNumber, Uint8Array>();
  while (reader.remaining > 0) pages.set(reader.varint() as InodeNumber, reader.bytes());
  return pages;
}
