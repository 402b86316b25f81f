/**
 * All that a conduit understands of a connection: its first bytes.
 *
 *     | "cfs-conduit" | version 1 | side 1 | place 32 |
 *
 * When both sides of a place are there, the conduit sends one byte to each, and then only copies.
 */
import { ByteWriter } from "@cfs/core";

export interface Meeting {
  /** 64 hex digits that both sites can compute, and nobody else. */
  readonly place: string;
  /** This side has made the token. */
  readonly isInviter: boolean;
}

const opening = Buffer.from("cfs-conduit\u0001");
export const meetingBytes: number = opening.length + 33;
/**
 * A site waits so long for the other one. Then it comes again, so a dead connection never lasts.
 */
export const meetingWaitMs = 15_000;

export function encodeMeeting({ place, isInviter }: Meeting): Uint8Array {
  return new ByteWriter().raw(opening).u8(Number(isInviter)).raw(Buffer.from(place, "hex")).take();
}

/** Null for anything else. */
export function decodeMeeting(bytes: Buffer): Meeting | null {
  const side = bytes[opening.length];
  if (bytes.length !== meetingBytes || !opening.equals(bytes.subarray(0, opening.length)) || (side !== 0 && side !== 1)) return null;
  return { place: bytes.toString("hex", opening.length + 1), isInviter: side === 1 };
}
