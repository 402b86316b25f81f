/**
 * The port through which a FragmentReader gets the bytes of fragments. A server reads them from the
 * drives of its segment store, and a mount from the nodes that have them.
 */
export const blockBytes = 4096;

/** What a reader must know of a segment. */
export interface ReadSegment {
  readonly id: number;
  readonly generation: number;
  readonly k: number;
  readonly m: number;
  readonly fragmentBytes: number;
  readonly places: readonly { readonly drive: number }[];
}

/** Wider or larger than new data: the pool has no room for k whole fragments of several such. */
export function isWide({ k, m, fragmentBytes }: Pick<ReadSegment, "k" | "m" | "fragmentBytes">): boolean {
  return k > 4 || (k + m) * fragmentBytes > 4 << 20;
}

export interface FragmentSource<Segment> {
  /** `give` also accepts a part of a buffer. Then a header can come together with its blocks. */
  readonly takesParts?: boolean;
  /** The drive of the fragment is expected to answer. */
  isHere(segment: Segment, index: number): boolean;
  /** Gives a buffer with unverified bytes of the fragment. Its header page is at offset 0. */
  fetch(segment: Segment, index: number, offsetBytes: number, lengthBytes: number): Promise<Uint8Array>;
  /**
   * Gives blocks that another thread has checked as the reader would, with their header. Null: the
   * reader has to fetch and check them.
   */
  fetchVerified?(segment: Segment, index: number, firstBlock: number, blockCount: number): Promise<Uint8Array> | null;
  /** Has another thread verify blocks, and rejects wrong ones. Null: the reader has to do it. */
  verify?(blocks: Uint8Array, checksums: Uint8Array, firstBlock: number): Promise<void> | null;
  /** Has another thread do the work of `FragmentCodec.rebuild`. Null: the reader has to do it. */
  rebuild?(k: number, present: readonly (Uint8Array | null)[], wanted: number, target: Uint8Array): Promise<void> | null;
  /** Gives a buffer with any content. */
  take(lengthBytes: number): Promise<Uint8Array>;
  /** Takes back a buffer of `fetch` or `take`. */
  give(buffer: Uint8Array): void;
}
