/**
 * Headers of fragments that were read lately: the checksums are needed for every read of a part.
 *
 * Invariant: a cached header agreed with the segment record (cluster, segment, generation, index,
 * layout) when it was read.
 */
import { CfsError } from "@cfs/core";
import type { FragmentCodec, FragmentHeader } from "./fragment-codec.ts";
import { blockBytes } from "./fragment-source.ts";
import type { FragmentSource, ReadSegment } from "./fragment-source.ts";

const segmentsMax = 4_096;
/** They cover 12 GiB of fragments. Large segments reach this limit first. */
const checksumBytesMax = 12 << 20;

export class FragmentHeaders<Segment extends ReadSegment> {
  readonly #source: FragmentSource<Segment>;
  readonly #codec: FragmentCodec;
  readonly #clusterId: string;
  /** By segment, then by index. Segment numbers use 52 bits, so one number cannot hold both. */
  readonly #known = new Map<number, (FragmentHeader | undefined)[]>();
  #checksumBytes = 0;
  /** By place. */
  readonly #loading = new Map<unknown, Promise<FragmentHeader>>();

  constructor(source: FragmentSource<Segment>, codec: FragmentCodec, clusterId: string) {
    this.#source = source;
    this.#codec = codec;
    this.#clusterId = clusterId;
  }

  known(segment: Segment, index: number): FragmentHeader | null {
    const header = this.#known.get(segment.id)?.[index];
    return header !== undefined && header.generation === segment.generation ? header : null;
  }

  /** The header of any fragment of the segment that was read lately. */
  any(segment: Segment): FragmentHeader {
    for (let index = 0; index < segment.k + segment.m; index++) {
      const header = this.known(segment, index);
      if (header) return header;
    }
    throw new CfsError("AGAIN", `no header of segment ${segment.id} is in memory`);
  }

  /**
   * Reads the header from its drive. Concurrent callers share the read, and may ignore it.
   * `coming`: a read of the caller that begins with the header. It is borrowed until the result.
   */
  load(segment: Segment, index: number, coming?: Promise<Uint8Array>): Promise<FragmentHeader> {
    const place = segment.places[index];
    let loading = this.#loading.get(place);
    if (loading === undefined) {
      const ended = (): boolean => this.#loading.delete(place);
      this.#loading.set(place, (loading = this.#load(segment, index, coming)));
      loading.then(ended, ended);
    }
    return loading;
  }

  /** As `load`, for a check of all fragments, which must not push out the headers of readers. */
  verify(segment: Segment, index: number): Promise<unknown> {
    return this.#read(segment, index, false);
  }

  async #read(segment: Segment, index: number, withChecksums: boolean, coming?: Promise<Uint8Array>): Promise<FragmentHeader> {
    const page = await (coming ?? this.#source.fetch(segment, index, 0, blockBytes));
    let header: FragmentHeader;
    try {
      header = this.#codec.decodeHeader(page.subarray(0, blockBytes), withChecksums);
    } finally {
      if (coming === undefined) this.#source.give(page);
    }
    this.#check(header, segment, index);
    return header;
  }

  async #load(segment: Segment, index: number, coming?: Promise<Uint8Array>): Promise<FragmentHeader> {
    const header = await this.#read(segment, index, true, coming);
    this.forget(segment, index);
    for (const id of this.#known.keys()) {
      if (this.#known.size < segmentsMax && this.#checksumBytes < checksumBytesMax) break;
      this.forgetAll({ id });
    }
    this.#checksumBytes += header.checksums.length;
    const headers = this.#known.get(segment.id) ?? [];
    headers[index] = header;
    this.#known.set(segment.id, headers);
    return header;
  }

  #check(header: FragmentHeader, segment: Segment, index: number): void {
    const isRight =
      header.clusterId === this.#clusterId &&
      header.segment === segment.id &&
      header.generation === segment.generation &&
      header.index === index &&
      header.k === segment.k &&
      header.m === segment.m &&
      header.fragmentBytes === segment.fragmentBytes;
    if (isRight) return;
    throw new CfsError(
      "CORRUPT",
      `the fragment at the place of segment ${segment.id} generation ${segment.generation} index ${index} says segment ${header.segment} generation ${header.generation} index ${header.index} of cluster ${header.clusterId}`,
    );
  }

  forget(segment: Segment, index: number): void {
    const headers = this.#known.get(segment.id);
    this.#checksumBytes -= headers?.[index]?.checksums.length ?? 0;
    if (headers !== undefined) headers[index] = undefined;
  }

  forgetAll({ id }: Pick<ReadSegment, "id">): void {
    for (const header of this.#known.get(id) ?? []) this.#checksumBytes -= header?.checksums.length ?? 0;
    this.#known.delete(id);
  }
}
