/**
 * How the fragments of a segment are spread over hosts and failure domains
 * (docs/adr/0107-healing-by-lists.md). Sets of drives are too many to count, but spreads are few.
 * A shard has a copy of the topology, and each command that sets places notes their spread.
 *
 *     spread   "EPOCH,HOSTS,DOMAINS,CLASS", such as "t9k2a1,,2.2.2,hdd"
 *     topology | version 1 | epoch v | count v | drive v | host v | domain v | class | … |
 *     command  | has topology 1 | topology | count v | segment v … |
 *
 * HOSTS and DOMAINS count the fragments of each unit that has several, the largest first.
 * Invariant: within an epoch a topology only gains drives, so its spreads stay true.
 */
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import { lenient } from "../derived/derived-format.ts";
import { readSegmentId } from "../format/content-format.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithDerivedKeys } from "../rules-version.ts";
import type { Segment } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { readFlag } from "../transaction/transaction-format.ts";

/** Drives with the same number here are lost together. */
export interface DriveSite {
  readonly host: number;
  readonly domain: number;
  readonly driveClass: string;
}

export interface Topology {
  readonly epoch: number;
  readonly drives: ReadonlyMap<number, DriveSite>;
}

export interface ChangeSpreads {
  readonly type: "changeSpreads";
  /** Null keeps the present one. */
  readonly topology: Topology | null;
  /** They get their spread anew. */
  readonly segments: readonly SegmentId[];
}

const [drivesMax, segmentsMax] = [1 << 20, 1024];

/** A second fragment on a drive adds no safety. */
export function writtenDrivesOf(places: Segment["places"]): number[] {
  const drives: number[] = [];
  for (const { drive, container } of places) if (container !== 0 && !drives.includes(drive)) drives.push(drive);
  return drives;
}

/** The drives of each unit that has at least `countMin`, the largest first. */
export function crowdsOf(sites: readonly DriveSite[], unit: "host" | "domain", countMin = 2): number[] {
  const counts = Array.from(Map.groupBy(sites, (site) => site[unit]).values(), ({ length }) => length);
  return counts.filter((count) => count >= countMin).sort((one, other) => other - one);
}

/** Undefined if the topology lacks one of the drives. */
export function spreadIn({ epoch, drives }: Topology, places: Segment["places"]): string | undefined {
  const sites = writtenDrivesOf(places).map((drive) => drives.get(drive));
  if (!sites.every((site) => site !== undefined) || sites[0] === undefined) return undefined;
  const { driveClass } = sites[0];
  const isOneClass = sites.every((site) => site.driveClass === driveClass);
  return [epoch.toString(36), crowdsOf(sites, "host").join("."), crowdsOf(sites, "domain").join("."), isOneClass ? driveClass : ""].join();
}

/** For a record that is being changed, after its places are set. */
export function noteSpread(content: Pick<ContentState, "topology">, segment: Segment): void {
  const topology = content.topology();
  const spread = topology === null ? undefined : spreadIn(topology, segment.places);
  if (spread !== undefined) segment.spread = spread;
  else if (segment.spread !== undefined) delete segment.spread;
}

function isExtension(old: Topology, { drives }: Topology): boolean {
  return [...old.drives].every(([index, { host, domain, driveClass }]) => {
    const site = drives.get(index);
    return site?.host === host && site.domain === domain && site.driveClass === driveClass;
  });
}

export function changeSpreads({ content }: State, { topology, segments }: ChangeSpreads): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithDerivedKeys) return fail("NOT_SUPPORTED");
  if (topology !== null) {
    const old = content.topology();
    if (old !== null && (topology.epoch === old.epoch ? !isExtension(old, topology) : topology.epoch < old.epoch)) return fail("AGAIN");
    content.setTopology(topology);
  }
  for (const id of segments) {
    const segment = content.segment(id);
    if (segment === null) continue;
    content.setSegment(id, segment);
    noteSpread(content, segment);
  }
  return done;
}

function writeTopology(writer: ByteWriter, { epoch, drives }: Topology): void {
  writer.varint(epoch).varint(drives.size);
  for (const [index, { host, domain, driveClass }] of drives) writer.varint(index).varint(host).varint(domain).latin1(driveClass);
}

function readTopology(reader: ByteReader): Topology {
  const readDrive = (): [number, DriveSite] => [
    reader.varint(),
    { host: reader.varint(), domain: reader.varint(), driveClass: reader.latin1() },
  ];
  return { epoch: reader.varint(), drives: new Map(readUpTo(reader, drivesMax, readDrive)) };
}

export const topologyCodec: RecordCodec<Topology> = lenient(recordCodec("the topology", writeTopology, readTopology), () => ({
  epoch: 0,
  drives: new Map(),
}));

export function writeChangeSpreads(writer: ByteWriter, { topology, segments }: ChangeSpreads): void {
  writer.u8(Number(topology !== null));
  if (topology !== null) writeTopology(writer, topology);
  writer.varints(segments);
}

export function readChangeSpreads(reader: ByteReader): ChangeSpreads {
  const topology = readFlag(reader) ? readTopology(reader) : null;
  return { type: "changeSpreads", topology, segments: readUpTo(reader, segmentsMax, readSegmentId) };
}
