/**
 * The first frame of a Raft stream: which node connects. Version 3. The frames behind it hold one
 * batch each, as the format of peer batches says, or marks (journal-mark-format.ts).
 *
 * | version u8 | clusterId | number varint | address | rulesVersion varint |
 *
 * The receiver answers with one frame, which 0.1.0 and 0.2.0 ignore. Its reader skips further
 * bytes. From rules version 8 on, batches with the replies of native code can follow it.
 *
 * | release | from 0.4.0 on: holds upgrades u8 | from 0.5.0 on: 1 u8 |
 */
import { ByteReader, ByteWriter, CfsError, readRelease } from "@cfs/core";
import { rulesWithSnapshots } from "@cfs/namespace";

export interface PeerHello {
  readonly clusterId: string;
  readonly number: number;
  /** HOST:PORT, where the answers go. */
  readonly address: string;
  /** The newest rules that the release of the node knows. */
  readonly rulesVersion: number;
}

export interface PeerWelcome {
  readonly release: string;
  /** It runs with --hold-upgrade. Null: its release has no such flag. */
  readonly holdsUpgrade: boolean | null;
  /** Its release knows unsure voters and failed nodes. */
  readonly knowsUnsure: boolean;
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

export function encodePeerWelcome(release: string, holdsUpgrade: boolean): Uint8Array {
  return new ByteWriter(32).latin1(release).u8(Number(holdsUpgrade)).u8(1).take();
}

export function decodePeerWelcome(bytes: Uint8Array): PeerWelcome {
  const reader = new ByteReader(bytes, "welcome of a node");
  return {
    release: readRelease(reader),
    holdsUpgrade: reader.remaining === 0 ? null : reader.u8() !== 0,
    knowsUnsure: reader.remaining > 0,
  };
}

/** The first two releases send no welcome, but differ in their rules. Null for a later one. */
export function impliedRelease({ rulesVersion }: PeerHello): string | null {
  if (rulesVersion > rulesWithSnapshots) return null;
  return rulesVersion === rulesWithSnapshots ? "0.2.0" : "0.1.0";
}
