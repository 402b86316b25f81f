/**
 * A stream of metadata: the records that one node has uploaded for its shards. It lies in numbered
 * parts, each compressed and sealed. A later record replaces an earlier one.
 *
 *     part      | section … |                                   v = varint; lengths come first
 *     section   | shard + 1 v | records |   or   | 0 | chains |
 *     records   | key | isPresent 1 | value | …
 *     chains    | count v | stream … | count v | chain … |
 *     chain     | shard v | index v | term v | count v | (stream number v | begin v | end v) … |
 *
 * The last part of each cut has the chains of all shards of the node.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { readList } from "@cfs/namespace";
import type { KvKey, KvWrite } from "@cfs/namespace";
import type { Bucket } from "./bucket.ts";
import type { ConsistentSet, StreamEnd } from "./catalog.ts";
import { randomHex } from "./keyring.ts";

/** The parts [begin, end) of a stream. */
export interface PartRange {
  readonly stream: string;
  readonly begin: number;
  readonly end: number;
}

/** Where a shard is in the bucket: its snapshot, and then its changes. */
export interface Chain {
  readonly shard: number;
  /** The last entry of the shard's log that the records show. */
  readonly index: number;
  /** The Raft term of that entry; 0 when it is not known. */
  readonly term: number;
  readonly ranges: readonly PartRange[];
}

const partBytes = 4 << 20;
const chainsSection = -1;

export function partKey(stream: string, part: number): string {
  return `meta/${stream}/${part}`;
}

/** It may repeat the upload of a part. */
type Insist = (put: () => Promise<number>) => Promise<number>;

/** After a failure the stream must not be used any more: its next part may exist. */
export class StreamWriter {
  readonly #bucket: Bucket;
  readonly #part = new ByteWriter();
  readonly #records = new ByteWriter();
  readonly #chains: Map<number, Chain>;
  readonly #insist: Insist;
  #open = { shard: 0, begin: 0, isSnapshot: false };
  end: StreamEnd;
  /** The bucket has all their parts, also after a failure. */
  storedChains: readonly Chain[];
  /** Of all records, before their compression. */
  addedBytes = 0;

  /** The stream continues these chains. */
  constructor(bucket: Bucket, chains: readonly Chain[] = [], insist: Insist = (put) => put()) {
    this.#insist = insist;
    this.storedChains = chains;
    this.#bucket = bucket;
    this.#chains = new Map(chains.map((chain) => [chain.shard, chain]));
    this.end = { id: randomHex(bucket.random, 16), partCount: 0, sizeBytes: 0 };
  }

  get isFull(): boolean {
    return this.#part.length + this.#records.length >= partBytes;
  }

  /** All streams that the chains use. */
  get usedStreams(): string[] {
    return [...new Set([...this.#chains.values()].flatMap(({ ranges }) => ranges.map(({ stream }) => stream)))];
  }

  /** Null if the bucket has nothing of the shard. */
  chainOf(shard: number): Chain | null {
    return this.#chains.get(shard) ?? null;
  }

  /** A part has the records of only one beginning of a shard. */
  beginShard(shard: number, isSnapshot: boolean): void {
    this.#open = { shard, begin: this.end.partCount, isSnapshot };
  }

  add(key: KvKey, value: Uint8Array | null): void {
    this.addedBytes += key.length + (value?.length ?? 0);
    this.#records.latin1(key).u8(Number(value !== null));
    if (value !== null) this.#records.bytes(value);
  }

  endShard({ index, term }: Pick<Chain, "index" | "term">): void {
    const [{ shard, begin, isSnapshot }, { id: stream, partCount }] = [this.#open, this.end];
    const ranges = isSnapshot ? [] : [...(this.#chains.get(shard)?.ranges ?? [])];
    // All changes in one stream share a range, so that a chain stays short.
    const earlier = ranges.length > 1 && ranges.at(-1)?.stream === stream ? ranges.pop() : undefined;
    this.#chains.set(shard, { shard, index, term, ranges: [...ranges, { stream, begin: earlier?.begin ?? begin, end: partCount + 1 }] });
    this.#endSection(shard);
  }

  #endSection(shard: number): void {
    if (this.#records.length > 0) this.#part.varint(shard + 1).bytes(this.#records.lend());
  }

  /** Uploads a part, and returns its size. */
  async flush(): Promise<number> {
    this.#endSection(this.#open.shard);
    const { id, partCount, sizeBytes } = this.end;
    const part = this.#part.take();
    const bytes = await this.#insist(() => this.#bucket.putSealed(partKey(id, partCount), part));
    this.storedChains = [...this.#chains.values()];
    this.end = { id, partCount: partCount + 1, sizeBytes: sizeBytes + bytes };
    return bytes;
  }

  async endCut(): Promise<void> {
    const streams = this.usedStreams;
    const writer = this.#records.varint(streams.length);
    for (const stream of streams) writer.latin1(stream);
    writer.varint(this.#chains.size);
    for (const { shard, index, term, ranges } of this.#chains.values()) {
      writer.varint(shard).varint(index).varint(term).varint(ranges.length);
      for (const { stream, begin, end } of ranges) writer.varint(streams.indexOf(stream)).varint(begin).varint(end);
    }
    this.#endSection(chainsSection);
    await this.flush();
  }
}

export async function readPart(bucket: Bucket, key: string): Promise<Uint8Array> {
  const bytes = await bucket.getSealed(key);
  if (bytes === null) throw new CfsError("CORRUPT", `${key} is missing in the bucket`);
  return bytes;
}

/** By shard. */
export function sectionsOf(part: Uint8Array): Map<number, Uint8Array> {
  const sections = new Map<number, Uint8Array>();
  for (const reader = new ByteReader(part, "a part of a stream"); reader.remaining > 0;) sections.set(reader.varint() - 1, reader.bytes());
  return sections;
}

export function* recordsOf(section: Uint8Array): Generator<KvWrite> {
  const reader = new ByteReader(section, "records of a stream");
  while (reader.remaining > 0) yield { key: reader.latin1(), value: reader.u8() === 1 ? reader.bytes() : null };
}

/** In the order of the shards. */
export async function readChains(bucket: Bucket, { streams, nodeCount }: ConsistentSet): Promise<Chain[]> {
  const read = async ({ id, partCount }: StreamEnd): Promise<Chain[]> => {
    const key = partKey(id, partCount - 1);
    return decodeChains(new ByteReader(sectionsOf(await readPart(bucket, key)).get(chainsSection) ?? new Uint8Array(0), key));
  };
  return (await Promise.all(streams.slice(-nodeCount).map(read))).flat().sort((one, other) => one.shard - other.shard);
}

function decodeChains(reader: ByteReader): Chain[] {
  const streams = readList(reader, reader.varint(), () => reader.latin1());
  const range = (): PartRange => ({ stream: streams[reader.varint()] ?? "", begin: reader.varint(), end: reader.varint() });
  const chain = (): Chain => ({
    shard: reader.varint(),
    index: reader.varint(),
    term: reader.varint(),
    ranges: readList(reader, reader.varint(), range),
  });
  return readList(reader, reader.varint(), chain);
}
