/**
 * The frames by which the two ends of a fabric connection talk, between the frames of their owners.
 *
 *     head   | marker 16 | kind 1 | number 6, little-endian | body |
 *
 * The marker is random, and only the two ends know it. So other frames need no prefix and no copy.
 */
import { CfsError } from "@cfs/core";

/** The hello has it, and no frame. */
export const fabricVersion = 1;

const kinds = [
  // From the sender of payloads to their receiver:
  "open", //     number of the lane; the body has the key, if there is one, and the address
  "probe", //    the body has the offer that tests the lane
  "offer", //    length of the next frame's payload; the body has its offer
  "turnBack", // the reader may use shm again
  "closed", //   the lane has ended; the body says why, and is empty if it was idle
  "resent", //   number of an offer, whose payload this frame carries
  "end", //      the owner has closed the connection
  // From the receiver to the sender:
  "accept", //   number of the lane; the body has the address
  "ready", //    number of the lane, whose probe has arrived
  "turn", //     number of the lane; the reader leaves shm alone until "turnBack"
  "failed", //   number of the lane; the body says why
  "taken", //    count of all offers whose payloads have arrived
  "credit", //   cost of the frames that were delivered since the last credit
] as const;
export type ControlKind = (typeof kinds)[number];

export interface Control {
  readonly kind: ControlKind;
  readonly number: number;
  /** It is borrowed like the head. */
  readonly body: Buffer;
}

export const markerBytes = 16;
export const keyBytes = 32;
export const probeBytes = 8192;
const bodyAt = markerBytes + 7;
const bodyBytesMax = 1024;

/** What a frame takes of the credit. Empty frames need memory too. */
export function costOf(headBytes: number, payloadBytes: number): number {
  return 128 + headBytes + payloadBytes;
}

export function encodeControl(marker: Uint8Array, kind: ControlKind, number: number, body?: Uint8Array): Buffer {
  const head = Buffer.allocUnsafe(bodyAt + (body?.length ?? 0));
  head.set(marker);
  head[markerBytes] = kinds.indexOf(kind);
  head.writeUIntLE(number, markerBytes + 1, 6);
  if (body !== undefined) head.set(body, bodyAt);
  return head;
}

/** Returns null for a frame of the owner. */
export function decodeControl(marker: Uint8Array, head: Uint8Array): Control | null {
  if (head.length < bodyAt) return null;
  for (let at = 0; at < markerBytes; at++) if (head[at] !== marker[at]) return null;
  const bytes = Buffer.from(head.buffer, head.byteOffset, head.length);
  const kind = kinds[bytes.readUInt8(markerBytes)];
  if (kind === undefined || head.length > bodyAt + bodyBytesMax) throw new CfsError("CORRUPT", "a control frame is unknown or too long");
  return { kind, number: bytes.readUIntLE(markerBytes + 1, 6), body: bytes.subarray(bodyAt) };
}
