/**
 * Batches for another node as frames that a connection takes. A batch is divided where it is too
 * large, in the order of its items: payloads still come before the entries that they belong to.
 */
import { encodePeerBatch } from "@cfs/replication";
import type { PeerItem } from "@cfs/replication";
import type { Frame } from "@cfs/rpc";

/** An item has at most 1 MiB more, so a frame stays within the limits of a connection. */
const frameBytesTarget = 2 << 20;
/** Up to here a batch is copied into the message, like other heads. */
const headBytesMax = 16 << 10;
/** For the numbers of an item or entry. */
const overheadBytes = 64;

function bytesOf(item: PeerItem): number {
  if (item.type === "payloads") return item.payloads.reduce((sum, { bytes }) => sum + bytes.length + overheadBytes, overheadBytes);
  if (item.type === "state") return item.bytes.length + overheadBytes;
  if (item.type !== "raft") return 16 * overheadBytes;
  const { message } = item;
  if (message.type === "append") return message.entries.reduce((sum, { data }) => sum + data.length + overheadBytes, overheadBytes);
  return message.type === "snapshot" ? message.data.length + 16 * overheadBytes : overheadBytes;
}

/** Each payload by itself, where all together are too large. */
function divided(item: PeerItem): readonly PeerItem[] {
  if (item.type !== "payloads" || bytesOf(item) <= frameBytesTarget) return [item];
  return item.payloads.map((payload) => ({ ...item, payloads: [payload] }));
}

function frameOf(items: readonly PeerItem[]): Frame {
  const pieces = encodePeerBatch(items);
  const head = pieces[0] as Uint8Array;
  return pieces.length === 1 && head.length <= headBytesMax ? { head, payload: [] } : { head: new Uint8Array(0), payload: pieces };
}

export function framesOf(batch: readonly PeerItem[]): readonly Frame[] {
  if (batch.length > 0 && batch.reduce((sum, item) => sum + bytesOf(item), 0) <= frameBytesTarget) return [frameOf(batch)];
  const frames: Frame[] = [];
  let items: PeerItem[] = [];
  let sizeBytes = 0;
  for (const item of batch.flatMap(divided)) {
    const itemBytes = bytesOf(item);
    if (sizeBytes > 0 && sizeBytes + itemBytes > frameBytesTarget) {
      frames.push(frameOf(items));
      items = [];
      sizeBytes = 0;
    }
    items.push(item);
    sizeBytes += itemBytes;
  }
  if (items.length > 0) frames.push(frameOf(items));
  return frames;
}
