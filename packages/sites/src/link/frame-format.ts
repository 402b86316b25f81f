/**
 * What passes inside the TLS connections between two sites.
 *
 *     frame   | kind 1 | flags 1 | number of the call 4 | length 4 | bytes |
 *
 * A long message is several frames of the kind "part", and then one of its own kind with the flag
 * `isLast`. Short messages may pass between them. The name of the TLS protocol has the version.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";

/** The numbers are on the wire: never changed. */
const kinds = ["beat", "part", "hello", "call", "reply", "failure"] as const;
export type FrameKind = (typeof kinds)[number];

export interface FrameHead {
  readonly kind: FrameKind;
  /** The whole message is one frame of zstd. */
  readonly isCompressed: boolean;
  readonly isLast: boolean;
  readonly id: number;
  readonly lengthBytes: number;
}

export const linkProtocol = "cfs-site/1";
export const headBytes = 10;
export const frameBytesMax: number = 128 << 10;
export const messageBytesMax: number = 16 << 20;

export function encodeHead({ kind, isCompressed, isLast, id, lengthBytes }: FrameHead): Uint8Array {
  const flags = Number(isCompressed) + 2 * Number(isLast);
  return new ByteWriter(headBytes).u8(kinds.indexOf(kind)).u8(flags).u32(id).u32(lengthBytes).take();
}

export function decodeHead(bytes: Uint8Array): FrameHead {
  const reader = new ByteReader(bytes, "a frame of the other site");
  const [kind, flags, id, lengthBytes] = [kinds[reader.u8()], reader.u8(), reader.u32(), reader.u32()];
  if (kind === undefined || flags > 3 || lengthBytes > frameBytesMax) throw new CfsError("CORRUPT", "the other site has sent a bad frame");
  return { kind, isCompressed: (flags & 1) !== 0, isLast: (flags & 2) !== 0, id, lengthBytes };
}
