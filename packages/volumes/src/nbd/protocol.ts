/**
 * The numbers of the NBD protocol. All fields are big-endian.
 *
 *     option:   | "IHAVEOPT" | option 4 | length 4 | data |
 *     answer:   | magic 8 | option 4 | type 4 | length 4 | data |
 *     request:  | magic 4 | flags 2 | command 2 | cookie 8 | offset 8 | length 4 | data of a write |
 *     simple:   | magic 4 | error 4 | cookie 8 | data of a read |
 *     chunk:    | magic 4 | flags 2 | type 2 | cookie 8 | length 4 | data |
 *
 * Source: the specification of the NBD project, and its extension for resizing.
 */
import type { CfsError, ErrorCode } from "@cfs/core";

export const magic = { answer: 0x3e889045565a9, request: 0x25609513, simple: 0x67446698, chunk: 0x668e33ef } as const;
export const handshakeFlag = { fixedNewstyle: 1, noZeroes: 2 } as const;
export const option = {
  exportName: 1,
  abort: 2,
  list: 3,
  startTls: 5,
  info: 6,
  go: 7,
  structuredReply: 8,
  listContexts: 9,
  setContexts: 10,
} as const;
export const answer = {
  ack: 1,
  server: 2,
  info: 3,
  context: 4,
  unsupported: 0x80000001,
  policy: 0x80000002,
  invalid: 0x80000003,
  tlsRequired: 0x80000005,
  unknown: 0x80000006,
} as const;
export const infoType = { export: 0, blockSize: 3 } as const;
export const exportFlag = {
  hasFlags: 1,
  readOnly: 2,
  flush: 4,
  fua: 8,
  trim: 32,
  writeZeroes: 64,
  dontFragment: 128,
  multiConn: 256,
  resize: 512,
  fastZero: 2048,
} as const;
export const command = { read: 0, write: 1, disconnect: 2, flush: 3, trim: 4, writeZeroes: 6, blockStatus: 7, resize: 8 } as const;
export const commandFlag = { fua: 1, noHole: 2, dontFragment: 4, oneExtent: 8, fastZero: 16 } as const;
export const chunkType = { data: 1, blockStatus: 5, error: 0x8001 } as const;
export const lastChunk = 1;
export const allocationContext = { name: "base:allocation", id: 1, holeOfZeros: 3 } as const;

export const requestBytes = 28;
export const simpleBytes = 16;
export const chunkBytes = 20;
export const payloadBytesMax: number = 32 << 20;

/** NBD knows few errors. All others are EIO. */
const errnoByCode: Partial<Record<ErrorCode, number>> = {
  READ_ONLY: 1,
  NOT_PERMITTED: 1,
  INVALID: 22,
  NO_SPACE: 28,
  QUOTA: 28,
  FILE_TOO_LARGE: 28,
};

export function errnoOf({ code }: CfsError): number {
  return errnoByCode[code] ?? 5;
}

/** The text that a client shows to its user. */
export function messageOf({ text, details: { next } }: CfsError): Buffer {
  return Buffer.from((next === undefined ? text : `${text}; ${next}`).slice(0, 1024));
}
