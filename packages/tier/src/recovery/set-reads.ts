/** Reads the files of a loaded shard without an engine: their data comes from the bucket. */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { ReadPath } from "@cfs/engine";
import { payloadKey } from "@cfs/namespace";
import type { BlobCopy, KvReader, KvState, Segment } from "@cfs/namespace";
import { NativePacker } from "@cfs/storage";
import type { BufferPool, SegmentStore } from "@cfs/storage";
import { notUploaded } from "./gaps.ts";

export interface SetReadsParts {
  readonly kv: KvReader;
  readonly state: KvState;
  readonly pool: BufferPool;
  readonly clusterId: string;
  readonly fetch: (segment: Segment, copy: BlobCopy) => Promise<Uint8Array>;
}

export function setReads({ kv, state, pool, clusterId, fetch }: SetReadsParts): ReadPath {
  const read: SegmentStore["read"] = async (segment, offsetBytes, lengthBytes) => {
    if (segment.copy === undefined) throw new CfsError("NO_DATA", notUploaded);
    return { parts: [(await fetch(segment, segment.copy)).subarray(offsetBytes, offsetBytes + lengthBytes)], release: () => undefined };
  };
  const readPayload = async (index: number): Promise<Uint8Array> =>
    kv.get(payloadKey(index)) ?? Promise.reject(new CfsError("CORRUPT", `the set lacks payload ${index}`));
  const shards = { ofInode: () => ({ state, readPayload }), segment: (id: SegmentId) => state.segment(id) };
  return new ReadPath({ shards, store: { read }, packer: new NativePacker(pool, clusterId), pool });
}
