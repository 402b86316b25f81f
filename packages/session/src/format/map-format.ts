/**
 * The shard map in a welcome. v = varint.
 *
 *     | epoch v | count v | address … | count v | server v … |
 *
 * The number behind that of the last server stands for a dark shard.
 */
import { ByteWriter, CfsError } from "@cfs/core";
import type { ByteReader } from "@cfs/core";
import { readList } from "@cfs/namespace";

/** Which server serves which shard (docs/internals/cluster.md). */
export interface ShardMap {
  readonly epoch: number;
  /** HOST:PORT of the servers beside the coordinator. */
  readonly others: readonly string[];
  /** By shard: 0 for the coordinator, 1 for the first of the others. Empty without others. */
  readonly servers: readonly number[];
  /**
   * The shards that nobody serves; absent without any. With it, `servers` has all, and 0 for these.
   */
  readonly dark?: readonly number[];
}

/** What a node tells its mounts while each shard fails over by itself. */
export interface Routes {
  readonly map: ShardMap;
  /** HOST:PORT. */
  readonly coordinator: string;
  /** What the sender serves now. It can lose a shard before a map names the next node. */
  readonly served: readonly number[];
}

/** A server sends the same map to thousands of mounts. */
const encodedMaps = new WeakMap<ShardMap, Uint8Array>();

export function writeMap(writer: ByteWriter, map: ShardMap): ByteWriter {
  const bytes = encodedMaps.get(map) ?? encodeMap(map);
  encodedMaps.set(map, bytes);
  return writer.raw(bytes);
}

function encodeMap({ epoch, others, servers, dark }: ShardMap): Uint8Array {
  const writer = new ByteWriter();
  writer.varint(epoch).varint(others.length);
  for (const address of others) writer.utf8(address);
  writer.varint(servers.length);
  for (const [shard, server] of servers.entries()) writer.varint(dark?.includes(shard) === true ? others.length + 1 : server);
  return writer.take();
}

export function readMap(reader: ByteReader): ShardMap {
  const epoch = reader.varint();
  const others = readList(reader, reader.varint(), () => reader.utf8());
  const servers = reader.varints();
  const dark = servers.flatMap((server, shard) => (shard > 0 && server === others.length + 1 ? shard : []));
  for (const shard of dark) servers[shard] = 0;
  if (servers.some((server) => server > others.length)) throw new CfsError("CORRUPT", "a shard map names an unknown server");
  return { epoch, others, servers, ...(dark.length > 0 && { dark }) };
}
