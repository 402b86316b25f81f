/**
 * Cuts a large append into parts that wait for space one by one.
 *
 * The journal keeps its records in order. If it took an append that needs several new files, a full
 * drive would also stop the compactions behind it, which alone can free a file.
 *
 * Invariant: each prefix of the parts is a log that could have been (record-sink.ts).
 */
import { noUpdate } from "../group-log.ts";
import type { GroupUpdate, Payload } from "../group-log.ts";
import { appendBytesMax, entryBytesMax, payloadBytesMax } from "./record-sink.ts";
import type { Append } from "./record-sink.ts";

interface Slice {
  readonly entries: GroupUpdate["entries"][number][];
  readonly payloads: Payload[];
  sizeBytes: number;
}

/** A part is larger than `bytesMax` only by its heads, or if it has a single entry or payload. */
export function partsOf(append: Append, bytesMax: number): Append[] {
  const { updates, resolve } = append;
  if (updates.length === 0 || appendBytesMax(updates) <= bytesMax) return [append];
  const parts: GroupUpdate[][] = [];
  let leftBytes = -1;
  for (const update of updates) {
    for (const [position, slice] of slicesOf(update, bytesMax).entries()) {
      const sizeBytes = appendBytesMax([slice]) - appendBytesMax([]);
      if (position > 0 || sizeBytes > leftBytes) {
        parts.push([]);
        leftBytes = bytesMax;
      }
      parts.at(-1)?.push(slice);
      leftBytes -= sizeBytes;
    }
  }
  // They become durable in their order.
  return parts.map((part) => ({ ...append, updates: part, payloads: [], resolve: part === parts.at(-1) ? resolve : () => undefined }));
}

function slicesOf(update: GroupUpdate, bytesMax: number): GroupUpdate[] {
  const slices: Slice[] = [];
  const sliceFor = (sizeBytes: number): Slice => {
    if ((slices.at(-1)?.sizeBytes ?? Infinity) + sizeBytes > bytesMax) slices.push({ entries: [], payloads: [], sizeBytes: 0 });
    const slice = slices.at(-1) as Slice;
    slice.sizeBytes += sizeBytes;
    return slice;
  };
  const waiting = new Map(update.payloads.map((payload) => [payload.index, payload]));
  for (const entry of update.entries) {
    const payload = waiting.get(entry.index);
    waiting.delete(entry.index);
    const slice = sliceFor(entryBytesMax(entry) + (payload === undefined ? 0 : payloadBytesMax(payload)));
    slice.entries.push(entry);
    if (payload !== undefined) slice.payloads.push(payload);
  }
  for (const payload of waiting.values()) sliceFor(payloadBytesMax(payload)).payloads.push(payload);
  if (slices.length <= 1) return [update];
  const { group, hardState } = update;
  let lastIndex = Number.MAX_SAFE_INTEGER;
  return slices.map(({ entries, payloads }, position) => {
    // The commit index must not speak of entries that a later part brings.
    lastIndex = position === slices.length - 1 ? Number.MAX_SAFE_INTEGER : (entries.at(-1)?.index ?? lastIndex);
    const state = hardState && { ...hardState, commit: Math.min(hardState.commit, lastIndex) };
    return { ...(position === 0 ? update : { ...noUpdate, group }), hardState: state, entries, payloads };
  });
}
