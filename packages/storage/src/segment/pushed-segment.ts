/**
 * The checks of a segment that a mount has packed. Each node checks its own fragment and makes a
 * digest of it. The serving node checks that the digests belong together.
 *
 * Invariant: after both, any k fragments give the same bytes, and the chunk table describes them.
 */
import { CfsError } from "@cfs/core";
import { blake3, chunkCodec, crc32c, fragmentSignature, HeldFragment } from "@cfs/native";
import type { FragmentProof } from "@cfs/native";
import type { StorableFragment } from "./container-lane.ts";
import { blockBytes, fragmentBytesOf } from "./fragment-format.ts";
import { nativeCodec } from "./native-codec.ts";
import { decodeSegmentTable } from "./table-format.ts";
import type { SegmentTable, TableChunk } from "./table-format.ts";

/** What the serving node has allotted. */
export interface ExpectedSegment {
  readonly segment: number;
  readonly k: number;
  readonly m: number;
  /** Of an open allotment: the most that the segment may have. */
  readonly rawBytes: number;
  /** For the signatures. The mount does not know it. */
  readonly seed: Uint8Array;
}

export interface FragmentDigest {
  readonly fragmentBytes: number;
  readonly segmentBytes: number;
  readonly tableBytes: number;
  readonly tableHash: Uint8Array;
  /** The bytes of the chunk table that lie in this fragment. */
  readonly tablePart: Uint8Array;
  readonly signature: Uint8Array;
}

/** 2 MiB from 128 writes have at most 256 chunks. */
const tableBytesPerPart = 20 << 10;
const partBytes = 2 << 20;
/** 16 MiB of a stream have at most 384 chunks, from 128 writes. */
const tableBytesMax = 40 << 10;
const chunkBytesMax = 256 << 10;
/** Each chunk has an entry of this size in the table, and less than a block of padding. */
const chunkEntryBytes = 64;

/** `fragment`: header page and payload. Throws CORRUPT, or NOT_SUPPORTED for another format. */
export function digestOf(
  fragment: StorableFragment,
  expected: ExpectedSegment & { readonly index: number },
  clusterId: string,
  proof: FragmentProof | null = null,
): FragmentDigest {
  const { segment, k, m, index, rawBytes, seed } = expected;
  const isHeld = fragment instanceof HeldFragment;
  const header = nativeCodec.decodeHeader(isHeld ? fragment.proof.page : fragment.subarray(0, blockBytes), !isHeld);
  const { fragmentBytes, segmentBytes, tableBytes, tableHash } = header;
  const isNamed = header.clusterId === clusterId && header.segment === segment && header.generation === 1 && header.index === index;
  if (!isNamed || header.k !== k || header.m !== m) throw wrong(expected, `fragment ${index} has the header of another one`);
  if (isTooLarge(header, rawBytes) || fragment.length !== blockBytes + fragmentBytes || fragmentBytes !== fragmentBytesOf(segmentBytes, k))
    throw wrong(expected, `fragment ${index} has a wrong size`);
  const sizes = { fragmentBytes, segmentBytes, tableBytes, tableHash };
  // Its thread has done the rest (pushes.rs).
  if (isHeld) return { ...sizes, tablePart: fragment.proof.tablePart, signature: fragment.proof.signature };
  if (proof !== null) return { ...sizes, tablePart: proof.tablePart, signature: proof.signature };
  const payload = fragment.subarray(blockBytes);
  if (!nativeCodec.verifyBlocks(payload, header.checksums, 0, fragmentBytes / blockBytes))
    throw wrong(expected, `fragment ${index} has a wrong checksum`);
  const endBytes = segmentBytes - index * fragmentBytes;
  const tablePart = Buffer.from(payload.subarray(Math.max(0, endBytes - tableBytes), Math.max(0, endBytes)));
  return { ...sizes, tablePart, signature: fragmentSignature(payload, seed) };
}

function isTooLarge({ segmentBytes, tableBytes }: Pick<FragmentDigest, "segmentBytes" | "tableBytes">, rawBytes: number): boolean {
  if (tableBytes > Math.min(tableBytesMax, tableBytesPerPart * Math.ceil(rawBytes / partBytes))) return true;
  return segmentBytes > rawBytes + tableBytes + (tableBytes / chunkEntryBytes) * blockBytes;
}

/** Takes the digests of all k+m fragments. Throws CORRUPT. */
export function checkParity(digests: readonly FragmentDigest[], expected: ExpectedSegment): void {
  const { k, m } = expected;
  const data = digests.map(({ signature }, index) => (index < k ? signature : null));
  for (let index = k; index < k + m; index++) {
    const { signature } = digests[index] as FragmentDigest;
    const right = Buffer.allocUnsafe(signature.length);
    nativeCodec.rebuild(k, m, data, index, right);
    if (!right.equals(signature)) throw wrong(expected, `fragment ${index} is not the parity of the data`);
  }
}

/** Takes the digests of all k+m fragments. Throws CORRUPT, or NOT_SUPPORTED for another format. */
export function checkedTable(digests: readonly FragmentDigest[], expected: ExpectedSegment, isOpen = false): SegmentTable {
  const bytes = Buffer.concat(digests.map(({ tablePart }) => tablePart));
  const hash = Buffer.allocUnsafe(32);
  blake3(bytes, hash);
  const table = decodeSegmentTable(bytes, crc32c);
  const agrees = ({ tableHash, tableBytes, segmentBytes }: FragmentDigest): boolean =>
    hash.equals(tableHash) && tableBytes === bytes.length && segmentBytes === table.dataBytes + tableBytes;
  if (table.segmentId !== expected.segment || !digests.every(agrees)) throw wrong(expected, "the headers do not fit the chunk table");
  const chunks = table.pieces.flatMap((piece) => piece.chunks);
  const sumBytes = chunks.reduce((sum, { rawBytes }) => sum + rawBytes, 0);
  // Quotas count the writes, so the rest of an open allotment must not be padding.
  if (digests.some((digest) => isTooLarge(digest, sumBytes))) throw wrong(expected, "it is larger than its chunks");
  if ((isOpen ? sumBytes > expected.rawBytes : sumBytes !== expected.rawBytes) || !chunks.every(isReadable))
    throw wrong(expected, "the chunk table has wrong chunks");
  return table;
}

function isReadable({ codec, flags, keyId, rawBytes, storedBytes }: TableChunk): boolean {
  if (flags !== 0 || keyId !== 0 || rawBytes > chunkBytesMax) return false;
  return codec === 0 ? storedBytes === rawBytes : codec <= chunkCodec.zstd && storedBytes > 0 && storedBytes < rawBytes;
}

function wrong({ segment }: ExpectedSegment, what: string): CfsError {
  return new CfsError("CORRUPT", `segment ${segment}: ${what}`);
}
