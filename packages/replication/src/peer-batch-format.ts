/**
 * A batch for one peer as bytes, version 1, for transports that need them. Numbers are varints unless a width is given.
 *
 * | version u8: 1 | items … to the end |
 *   1 raft      | group | gate | held | a message of raft-ts's message format |
 *   2 payloads  | group | count | each: index, term, lengthBytes, bytes |
 *   3 held      | group | replica | term | index |
 *   4 want      | group | count | each: index, term |
 *   5 trace     | group | index | trace id 16 | span id 8 |
 *   6 state     | group | afterIndex | index | lengthBytes | records (state-batch-format.ts) |
 *
 * Invariants: a malformed input is CORRUPT, never another exception; what is decoded needs memory in proportion to the input. It keeps no
 * view of the input.
 */
import { assert, ByteReader, ByteWriter, CfsError, traceContextBytes } from "@cfs/core";
import { readMessage, writeMessage } from "./group-types.ts";
import type { Message } from "./group-types.ts";
import type { PeerItem } from "./peers.ts";

export const peerBatchVersion = 1;

const kinds = { raft: 1, payloads: 2, held: 3, want: 4, trace: 5, state: 6 } as const satisfies Readonly<Record<PeerItem["type"], number>>;

/** Most batches are heartbeats, which cost less than a new buffer. */
const writer = new ByteWriter();

/** Large entries and batches never change, so all followers get the same memory. Payloads are copied. */
export function encodePeerBatch(batch: readonly PeerItem[]): Uint8Array[] {
  return writer.gather(() => writeItems(batch));
}

function writeItems(batch: readonly PeerItem[]): void {
  writer.u8(peerBatchVersion);
  for (const item of batch) {
    writer.u8(kinds[item.type]).varint(item.group);
    switch (item.type) {
      case "raft":
        assert(Number.isSafeInteger(item.gate) && Number.isSafeInteger(item.held), "gate and held are indexes");
        writer.varint(item.gate).varint(item.held);
        writeMessage(writer, item.message);
        break;
      case "payloads":
        writer.varint(item.payloads.length);
        for (const { index, term, bytes } of item.payloads) writer.varint(index).varint(term).varint(bytes.length).raw(bytes);
        break;
      case "held":
        writer.varint(item.replica).varint(item.term).varint(item.index);
        break;
      case "trace":
        writer.varint(item.index).raw(item.context);
        break;
      case "state":
        writer.varint(item.afterIndex).varint(item.index).bytes(item.bytes);
        break;
      case "want":
        writer.varint(item.entries.length);
        for (const { index, term } of item.entries) writer.varint(index).varint(term);
    }
  }
}

export function decodePeerBatch(bytes: Uint8Array): PeerItem[] {
  const reader = new ByteReader(bytes, "batch of a peer");
  const version = reader.u8();
  if (version !== peerBatchVersion)
    throw new CfsError("CORRUPT", `a peer sent a batch of version ${version}; this program knows ${peerBatchVersion}`);
  const batch: PeerItem[] = [];
  while (reader.remaining > 0) batch.push(decodeItem(reader));
  return batch;
}

function decodeItem(reader: ByteReader): PeerItem {
  const kind = reader.u8();
  const group = reader.varint();
  switch (kind) {
    case kinds.raft: {
      const gate = reader.varint();
      const held = reader.varint();
      return { type: "raft", group, gate, held, message: withOwnBytes(readMessage(reader)) };
    }
    case kinds.payloads:
      return {
        type: "payloads",
        group,
        payloads: list(reader, () => ({ index: reader.varint(), term: reader.varint(), bytes: Buffer.from(reader.bytes()) })),
      };
    case kinds.held:
      return { type: "held", group, replica: reader.varint(), term: reader.varint(), index: reader.varint() };
    case kinds.trace:
      return { type: "trace", group, index: reader.varint(), context: Buffer.from(reader.raw(traceContextBytes)) };
    case kinds.state:
      return { type: "state", group, afterIndex: reader.varint(), index: reader.varint(), bytes: Buffer.from(reader.bytes()) };
    case kinds.want:
      return { type: "want", group, entries: list(reader, () => ({ index: reader.varint(), term: reader.varint() })) };
    default:
      throw new CfsError("CORRUPT", `a batch of a peer holds an item of kind ${kind}`);
  }
}

/** Every element takes a byte at least, so a count beyond what is left is nonsense. */
function list<T>(reader: ByteReader, read: () => T): T[] {
  const count = reader.varint();
  if (count > reader.remaining) throw new CfsError("CORRUPT", `a batch of a peer says ${count} elements in ${reader.remaining} bytes`);
  return Array.from({ length: count }, read);
}

function withOwnBytes(message: Message): Message {
  if (message.type === "snapshot") return { ...message, data: Buffer.from(message.data) };
  if (message.type !== "append" || message.entries.length === 0) return message;
  return { ...message, entries: message.entries.map((entry) => ({ ...entry, data: new Uint8Array(entry.data) })) };
}
