/**
 * The body of a request as operations see it: without framing, and checked against every
 * signature, length and checksum that the client sent.
 *
 * Invariant: the bytes are unverified until the promise resolves. Nothing may be published before.
 */
import type { Awaitable } from "@cfs/vfs";
import type { Checksum, ChecksumAlgorithm } from "./checksums.ts";

export interface PouredBody {
  readonly sizeBytes: number;
  /** In hexadecimal. */
  readonly md5: string;
  /** The one that the client sent or named, or else the one that `pour` was asked for. */
  readonly checksum: Checksum | null;
}

/** It can be read once. A client that waits for "100 Continue" gets it then, so check first. */
export interface RequestBody {
  /** Null for a form, and for a client that does not announce it. */
  readonly sizeBytes: number | null;
  /** The algorithm of the checksum that the client sends or names. */
  readonly algorithm: ChecksumAlgorithm | null;
  /** Passes the bytes to `sink` in order, and awaits each call. They are borrowed until then. */
  pour(sink: (bytes: Buffer) => Awaitable<void>, algorithm?: ChecksumAlgorithm | null): Promise<PouredBody>;
  /** The whole of a small body. The default limit is that of XML bodies. */
  bytes(bytesMax?: number): Promise<Buffer>;
}
