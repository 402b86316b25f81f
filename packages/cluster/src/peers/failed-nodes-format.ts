/**
 * The nodes that the sender counts as failed. From release 0.5.0 on, the frame travels between
 * the batches of a Raft stream.
 *
 *     | 255 u8 | number varint … to the end |
 */
import { ByteReader, ByteWriter } from "@cfs/core";

const kind = 255;

export function isFailedNodesFrame(bytes: Uint8Array): boolean {
  return bytes[0] === kind;
}

export function encodeFailedNodes(nodes: Iterable<number>): Uint8Array {
  const writer = new ByteWriter(32).u8(kind);
  for (const node of nodes) writer.varint(node);
  return writer.take();
}

export function decodeFailedNodes(bytes: Uint8Array): number[] {
  const [reader, nodes] = [new ByteReader(bytes.subarray(1), "list of failed nodes"), [] as number[]];
  while (reader.remaining > 0) nodes.push(reader.varint());
  return nodes;
}
