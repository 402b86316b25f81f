/**
 * Stores an evicted segment on the drives again. It keeps its number, its chunks and its copy, and
 * gets the code and the class of its files in a new generation.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { rulesWithStreams } from "@cfs/namespace";
import { blake3, crc32c, fragmentBlockBytes } from "@cfs/native";
import { decodeOrigin, decodeSegmentTable, earlierFragmentBlocksMax, fragmentBlocksMax, nativeCodec } from "@cfs/storage";
import type { TierContext } from "../tier-context.ts";

export async function storeAgain(tier: TierContext, id: SegmentId, payload: Uint8Array): Promise<void> {
  const { segments: store, goals, capacity, work } = tier.engine;
  const shards = tier.engine.shards.pinned;
  await goals.refresh();
  // The shard may have left during the download.
  const segment = shards.hasSegment(id) ? shards.segment(id) : null;
  if (segment?.copy === undefined || segment.places.length > 0 || segment.liveBytes === 0) return;
  tier.mustBeOpen();
  if (store.layout === null) throw new CfsError("IO", "no drive is healthy");
  const { tableBytes } = segment.copy;
  const { pieces } = decodeSegmentTable(payload.subarray(-tableBytes), crc32c);
  const files = pieces.map(({ origin }) => ({ ino: decodeOrigin(origin).ino as InodeNumber }));
  // The copy in the bucket makes up for parity that the drives cannot give now.
  const target = goals.of(segment, files).target ?? goals.fresh(files);
  const { k, m, hasOwnCode } = target;
  const fragmentBytes = Math.ceil(payload.length / k / fragmentBlockBytes) * fragmentBlockBytes;
  const blocksMax = (tier.engine.shards.map?.rulesVersion ?? 1) >= rulesWithStreams ? fragmentBlocksMax : earlierFragmentBlocksMax;
  // A wide segment can be too large for the code of a smaller cluster, and becomes several.
  if (fragmentBytes > blocksMax * fragmentBlockBytes) return void (await work.compactor.compact([segment]));
  const shape = { generation: segment.generation + 1, k, m, fragmentBytes, ...(hasOwnCode && { hasOwnCode }) };
  const table = { segmentBytes: payload.length, tableBytes, tableHash: blake3(payload.subarray(-tableBytes)) };
  const header = { ...shape, ...table, clusterId: tier.host.clusterId, segment: id, index: 0, checksums: new Uint8Array(0) };
  const fragments = Array.from({ length: k + m }, () => Buffer.allocUnsafeSlow(fragmentBlockBytes + fragmentBytes));
  const data = fragments.map((whole, index) => (index < k ? whole.subarray(fragmentBlockBytes) : null));
  for (const [index, whole] of fragments.entries()) {
    const part = payload.subarray(index * fragmentBytes, (index + 1) * fragmentBytes);
    if (index < k) whole.fill(0, fragmentBlockBytes + part.length).set(part, fragmentBlockBytes);
    else nativeCodec.rebuild(k, m, data, index, whole.subarray(fragmentBlockBytes));
    nativeCodec.sealFragment(whole, header, index);
  }
  capacity.spend(payload.length);
  const places = await work.unnamed.whilePlacing(async () => {
    const stored = await store.write(id, target, fragmentBytes, fragments);
    await tier.commit([{ kind: "recall", segment: id, fragments: { ...shape, places: stored } }], shards);
    return stored;
  });
  // The caller stores a segment only once at a time, so this generation can only be its own.
  if (shards.segment(id)?.generation !== shape.generation) await Promise.all(places.map((place) => store.free(place, fragmentBytes, id)));
}
