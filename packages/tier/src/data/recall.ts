/**
 * Stores an evicted segment on the drives again. It keeps its number, its chunks and its copy, and
 * gets the present layout in a new generation.
 */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { blake3, fragmentBlockBytes } from "@cfs/native";
import { nativeCodec } from "@cfs/storage";
import type { TierContext } from "../tier-context.ts";

export async function storeAgain(tier: TierContext, id: SegmentId, payload: Uint8Array): Promise<void> {
  const { shards, segments: store, capacity } = tier.engine;
  const { pool } = tier.host;
  const segment = shards.segment(id);
  if (segment?.copy === undefined || segment.places.length > 0 || segment.liveBytes === 0) return;
  tier.mustBeOpen();
  if (store.layout === null) throw new CfsError("IO", "no drive is healthy");
  const { k, m } = store.layout;
  const fragmentBytes = Math.ceil(payload.length / k / fragmentBlockBytes) * fragmentBlockBytes;
  const shape = { generation: segment.generation + 1, k, m, fragmentBytes };
  const { tableBytes } = segment.copy;
  const table = { segmentBytes: payload.length, tableBytes, tableHash: blake3(payload.subarray(-tableBytes)) };
  const header = { ...shape, ...table, clusterId: tier.host.clusterId, segment: id, index: 0, checksums: new Uint8Array(0) };
  using buffers = new DisposableStack();
  const fragments: Uint8Array[] = [];
  while (fragments.length < k + m)
    fragments.push(buffers.adopt(await pool.takeOrWait(fragmentBlockBytes + fragmentBytes), (buffer) => pool.give(buffer)));
  const data = fragments.map((whole, index) => (index < k ? whole.subarray(fragmentBlockBytes) : null));
  for (const [index, whole] of fragments.entries()) {
    const part = payload.subarray(index * fragmentBytes, (index + 1) * fragmentBytes);
    if (index < k) whole.fill(0, fragmentBlockBytes + part.length).set(part, fragmentBlockBytes);
    else nativeCodec.rebuild(k, m, data, index, whole.subarray(fragmentBlockBytes));
    nativeCodec.sealFragment(whole, header, index);
  }
  capacity.spend(payload.length);
  const places = await store.write(id, k, m, fragmentBytes, fragments);
  buffers.dispose();
  await tier.commit([{ kind: "recall", segment: id, fragments: { ...shape, places } }]);
  // The caller stores a segment only once at a time, so this generation can only be its own.
  if (shards.segment(id)?.generation !== shape.generation) await Promise.all(places.map((place) => store.free(place, fragmentBytes)));
}
