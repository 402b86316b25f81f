/** Decodes requests and encodes replies. Every reply is one chunk, also a structured one. */
import type { CfsError } from "@cfs/core";
import type { ReadResult } from "@cfs/vfs";
import type { Extent } from "../backend.ts";
import { headroomBytes } from "./buffers.ts";
import type { DataBuffer } from "./buffers.ts";
import { allocationContext, chunkBytes, chunkType, errnoOf, lastChunk, magic, messageOf, simpleBytes } from "./protocol.ts";

export interface Request {
  readonly flags: number;
  readonly type: number;
  readonly cookieHigh: number;
  readonly cookieLow: number;
  /** Not exact above 2^53, which is outside of every volume. */
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** The request owns it until its reply was sent. */
  buffer: DataBuffer | null;
  /** The data of a read, if it is not in the buffer. */
  loan: ReadResult | null;
}

/** Null if the bytes are no request. */
export function decodeRequest(bytes: Buffer, at: number): Request | null {
  if (bytes.readUInt32BE(at) !== magic.request) return null;
  return {
    flags: bytes.readUInt16BE(at + 4),
    type: bytes.readUInt16BE(at + 6),
    cookieHigh: bytes.readInt32BE(at + 8),
    cookieLow: bytes.readInt32BE(at + 12),
    offsetBytes: bytes.readUInt32BE(at + 16) * 2 ** 32 + bytes.readUInt32BE(at + 20),
    lengthBytes: bytes.readUInt32BE(at + 24),
    buffer: null,
    loan: null,
  };
}

function begin(reply: Buffer, first: number, second: number, { cookieHigh, cookieLow }: Request): Buffer {
  reply.writeUInt32BE(first, 0);
  reply.writeUInt32BE(second, 4);
  reply.writeInt32BE(cookieHigh, 8);
  reply.writeInt32BE(cookieLow, 12);
  return reply;
}

function beginChunk(reply: Buffer, type: number, request: Request): Buffer {
  reply.writeUInt32BE(reply.length - chunkBytes, 16);
  return begin(reply, magic.chunk, (lastChunk << 16) | type, request);
}

export function simpleReply(request: Request, errno: number): Buffer {
  return begin(Buffer.allocUnsafe(simpleBytes), magic.simple, errno, request);
}

/** Puts the header before the data in the buffer of the request. */
export function dataReply(request: Request, isStructured: boolean): Buffer {
  const { whole, data } = request.buffer as DataBuffer;
  const reply = whole.subarray(headroomBytes - (isStructured ? chunkBytes + 8 : simpleBytes), headroomBytes + data.length);
  if (!isStructured) return begin(reply, magic.simple, 0, request);
  reply.writeUInt32BE(Math.floor(request.offsetBytes / 2 ** 32), chunkBytes);
  reply.writeUInt32BE(request.offsetBytes >>> 0, chunkBytes + 4);
  return beginChunk(reply, chunkType.data, request);
}

export function statusReply(request: Request, extents: readonly Extent[]): Buffer {
  const reply = Buffer.alloc(chunkBytes + 4 + 8 * extents.length);
  let at = reply.writeUInt32BE(allocationContext.id, chunkBytes);
  for (const { lengthBytes, isHole } of extents) {
    at = reply.writeUInt32BE(lengthBytes, at);
    at = reply.writeUInt32BE(isHole ? allocationContext.holeOfZeros : 0, at);
  }
  return beginChunk(reply, chunkType.blockStatus, request);
}

export function errorReply(request: Request, error: CfsError, isStructured: boolean): Buffer {
  if (!isStructured) return simpleReply(request, errnoOf(error));
  // qemu drops the connection after a chunk of more than 1,000 bytes.
  const message = messageOf(error).subarray(0, 900);
  const reply = Buffer.concat([Buffer.alloc(chunkBytes + 6), message]);
  reply.writeUInt32BE(errnoOf(error), chunkBytes);
  reply.writeUInt16BE(message.length, chunkBytes + 4);
  return beginChunk(reply, chunkType.error, request);
}
