/**
 * What a mount or a gateway tells the coordinator about itself. v = varint, t = UTF-8 with length.
 *
 *     | has host u8 | cores v | CPU in 1/1000 v | memory v | used v | load in 1/100 v |
 *     | kind u8, 0 for a mount | address t | served v | listed v | name t ... |
 *
 * Each line ends behind its first byte if that is 0. The writer cuts what exceeds the limits.
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, ByteWriter, HostFigures } from "@cfs/core";

const kinds = ["s3", "nfs", "smb", "nbd"] as const;

export interface GatewayCard {
  readonly kind: (typeof kinds)[number];
  /** Where it listens. */
  readonly address: string;
  /** S3: the directory of the buckets. NFS and SMB: the shares. NBD: the volumes that are open. */
  readonly serves: readonly string[];
  /** With those that a report has left out. Default: the length of `serves`. */
  readonly servedCount?: number;
}

export interface FrontReport {
  readonly host: HostFigures | null;
  readonly gateway: GatewayCard | null;
}

const textCharsMax = 256;
const namesMax = 1_024;
/** With three bytes for each, a report still fits into the head of a frame. */
const listCharsMax = 16_384;

const cut = (text: string): string => text.slice(0, textCharsMax).toWellFormed();

export function writeFrontReport(writer: ByteWriter, { host, gateway }: FrontReport): ByteWriter {
  writer.u8(Number(host !== null));
  if (host !== null) {
    const figures = [host.coreCount, 1000 * host.cpuShare, host.memoryBytes, host.memoryUsedBytes, 100 * host.load];
    for (const figure of figures) writer.varint(Math.round(figure));
  }
  if (gateway === null) return writer.u8(0);
  let chars = 0;
  const names = gateway.serves
    .slice(0, namesMax)
    .map(cut)
    .filter(({ length }) => (chars += length) <= listCharsMax);
  writer.u8(1 + kinds.indexOf(gateway.kind)).utf8(cut(gateway.address));
  writer.varint(gateway.servedCount ?? gateway.serves.length).varint(names.length);
  for (const name of names) writer.utf8(name);
  return writer;
}

function readHost(reader: ByteReader): HostFigures {
  return {
    coreCount: reader.varint(),
    cpuShare: Math.min(1, reader.varint() / 1000),
    memoryBytes: reader.varint(),
    memoryUsedBytes: reader.varint(),
    load: reader.varint() / 100,
  };
}

export function readFrontReport(reader: ByteReader): FrontReport {
  const host = reader.u8() === 0 ? null : readHost(reader);
  const code = reader.u8();
  if (code === 0) return { host, gateway: null };
  const address = cut(reader.utf8());
  const servedCount = reader.varint();
  const length = reader.varint();
  if (length > namesMax) throw new CfsError("CORRUPT", `a gateway reports ${length} names, and the limit is ${namesMax}`);
  const serves = Array.from({ length }, () => cut(reader.utf8()));
  const kind = kinds[code - 1];
  // A later release may have more kinds.
  return { host, gateway: kind === undefined ? null : { kind, address, serves, servedCount } };
}
