/**
 * The messages of a "Blocks" stream, on which a mount reads and pushes fragments.
 *
 *   request   | id v | ticket | offset in the fragment v | length v |              v = varint
 *   reply     | id v | errno v | text |        the bytes are the payload of the frame
 *   push      | token | index 1 |              a fragment is the payload; there is no reply
 *
 * Replies come in any order. The mount verifies the bytes with the header of the fragment.
 * Ids begin at 1, because a sampled request has its trace in front (core: trace-format.ts).
 */
import { ByteReader, ByteWriter, CfsError, withoutTrace } from "@cfs/core";

/** Requests of a mount that have no reply yet. A node closes the stream at twice as many. */
export const blockRequestsMax = 1024;

export interface BlocksRequest {
  readonly id: number;
  /** From a read plan. */
  readonly ticket: Uint8Array;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export interface BlocksReply {
  readonly id: number;
  readonly errno: number;
  readonly text: string;
}

/** Names a fragment of an allotment. */
export interface PushedName {
  readonly token: string;
  readonly index: number;
}

const pushBytesMax = 64;
const shared = new ByteWriter(4096);

export function encodeBlocksRequest({ id, ticket, offsetBytes, lengthBytes }: BlocksRequest): Uint8Array {
  return shared.begin().varint(id).bytes(ticket).varint(offsetBytes).varint(lengthBytes).take();
}

/** The ticket is a view of the head. */
export function decodeBlocksRequest(head: Uint8Array): BlocksRequest {
  const reader = new ByteReader(withoutTrace(head), "request for blocks");
  const request = { id: reader.varint(), ticket: reader.bytes(), offsetBytes: reader.varint(), lengthBytes: reader.varint() };
  reader.end();
  return request;
}

export function encodePushedName({ token, index }: PushedName): Uint8Array {
  return shared.begin().latin1(token).u8(index).take();
}

export function decodePushedName(head: Uint8Array): PushedName {
  if (head.length > pushBytesMax) throw new CfsError("CORRUPT", `the name of a pushed fragment has ${head.length} bytes`);
  const reader = new ByteReader(head, "name of a pushed fragment");
  const name = { token: reader.latin1(), index: reader.u8() };
  reader.end();
  return name;
}

export function encodeBlocksReply({ id, errno, text }: BlocksReply): Uint8Array {
  return shared.begin().varint(id).varint(errno).utf8(text).take();
}

export function decodeBlocksReply(head: Uint8Array): BlocksReply {
  const reader = new ByteReader(head, "reply with blocks");
  const reply = { id: reader.varint(), errno: reader.varint(), text: reader.utf8() };
  reader.end();
  return reply;
}
