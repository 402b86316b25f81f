/**
 * The first frame of a Raft stream: which node connects. Version 3. The frames behind it hold one
 * batch each, as the format of peer batches says, or marks (journal-mark-format.ts).
 *
 * | version u8 | clusterId | number varint | address | rulesVersion varint |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";

export interface PeerHello {
  readonly clusterId: string;
  readonly number: number;
  /** HOST:PORT, where the answers go. */
  readonly address: string;
  /** The newest rules that the release of the node knows. */
  readonly rulesVersion: number;
}

const version = 3;

export function encodePeerHello({ clusterId, number, address, rulesVersion }: PeerHello): Uint8Array {
  return new ByteWriter(128).u8(version).utf8(clusterId).varint(number).utf8(address).varint(rulesVersion).take();
}

export function decodePeerHello(bytes: Uint8Array): PeerHello {
  const reader = new ByteReader(bytes, "hello of a node");
  const found = reader.u8();
  if (found !== version) throw new CfsError("CORRUPT", `a node speaks version ${found} of the protocol between nodes, this one ${version}`);
  const hello = { clusterId: reader.utf8(), number: reader.varint(), address: reader.utf8(), rulesVersion: reader.varint() };
  reader.end();
  return hello;
}
