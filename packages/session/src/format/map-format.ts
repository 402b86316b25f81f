/**
 * The shard map in a welcome. v = varint.
 *
 *     | epoch v | count v | address … | count v | server v … |
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readList } from "@cfs/namespace";

/** Which server serves which shard (docs/internals/cluster.md). */
export interface ShardMap {
  readonly epoch: number;
  /** HOST:PORT of the servers beside the coordinator. */
  readonly others: readonly string[];
  /** By shard: 0 for the coordinator, 1 for the first of the others. Empty without others. */
  readonly servers: readonly number[];
}

export function writeMap(writer: ByteWriter, { epoch, others, servers }: ShardMap): ByteWriter {
  writer.varint(epoch).varint(others.length);
  for (const address of others) writer.utf8(address);
  writer.varint(servers.length);
  for (const server of servers) writer.varint(server);
  return writer;
}

export function readMap(reader: ByteReader): ShardMap {
  const epoch = reader.varint();
  const others = readList(reader, reader.varint(), () => reader.utf8());
  const servers = readList(reader, reader.varint(), () => reader.varint());
  if (servers.some((server) => server > others.length)) throw new CfsError("CORRUPT", "a shard map names an unknown server");
  return { epoch, others, servers };
}
