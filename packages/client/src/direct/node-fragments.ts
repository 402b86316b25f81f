/** The fragments of read plans, fetched from their nodes. */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { DataThreads } from "@cfs/native";
import type { PayloadPool } from "@cfs/rpc";
import type { OpenBlocks, PlannedPlace, PlannedSegment } from "@cfs/session";
import { fragmentBlockBytes, nativeCodec } from "@cfs/storage/reading";
import type { FragmentSource } from "@cfs/storage/reading";
import { BlockLinks } from "./block-links.ts";
import type { BlockLinksParts } from "./block-links.ts";
import { threadBytesMin } from "./thread-links.ts";

const away = new CfsError("UNREACHABLE", "the drive of a fragment is away");
/** Blocks without parity cannot be rebuilt here. After so long, the serving node does that. */
const partMsMax = 500;

export class NodeFragments implements FragmentSource<PlannedSegment> {
  readonly takesParts = true;
  readonly #memory: PayloadPool;
  readonly #clock: Clock;
  readonly #links: BlockLinks;
  readonly #threads: DataThreads | undefined;
  readonly #clusterId: Uint8Array;
  readonly #singleAddress: () => string | undefined;

  constructor(parts: BlockLinksParts, clusterId: string, singleAddress: () => string | undefined) {
    this.#singleAddress = singleAddress;
    this.#threads = parts.threads;
    this.#clusterId = Buffer.from(clusterId, "hex");
    this.#memory = parts.memory;
    this.#clock = parts.clock;
    this.#links = new BlockLinks(parts);
  }

  /** A single server need not know its own address. A fragment that is away has no ticket. */
  #placeOf({ places }: PlannedSegment, index: number): PlannedPlace {
    const [place, address] = [places[index] as PlannedPlace, this.#singleAddress()];
    return address === undefined || place.ticket.length === 0 ? place : { ...place, address };
  }

  isHere(segment: PlannedSegment, index: number): boolean {
    const { address } = this.#placeOf(segment, index);
    return address !== "" && this.#links.isHere(address);
  }

  fetch(segment: PlannedSegment, index: number, offsetBytes: number, lengthBytes: number): Promise<Uint8Array> {
    const { address, ticket } = this.#placeOf(segment, index);
    if (address === "" || this.#links.isClosed) return Promise.reject(away);
    return this.#links.to(address).read(ticket, offsetBytes, lengthBytes);
  }

  fetchVerified(segment: PlannedSegment, index: number, firstBlock: number, blockCount: number): Promise<Uint8Array> | null {
    const { address, ticket, part } = this.#placeOf(segment, index);
    if (part !== undefined) return this.#fetchOfPart(segment, index, part, firstBlock - part.firstBlock, blockCount);
    const lengthBytes = blockCount * fragmentBlockBytes;
    if (lengthBytes < threadBytesMin || address === "" || this.#links.isClosed) return null;
    return this.#links.to(address).readOnThread({ clusterId: this.#clusterId, segment, index, ticket, firstBlock }, lengthBytes);
  }

  /** `at` counts the blocks of the part. The node rejects a range outside of it. */
  async #fetchOfPart(segment: PlannedSegment, index: number, { checksums }: OpenBlocks, at: number, count: number): Promise<Uint8Array> {
    if (at < 0) throw away;
    const reading = this.fetch(segment, index, at * fragmentBlockBytes, count * fragmentBlockBytes);
    const late = Promise.withResolvers<null>();
    const blocks = await Promise.race([reading, late.promise]).finally(this.#clock.after(partMsMax, () => late.resolve(null)));
    if (blocks === null) {
      reading.then(this.give.bind(this), () => undefined);
      throw new CfsError("TIMED_OUT", `blocks of segment ${segment.id} have not come within ${partMsMax} ms`);
    }
    try {
      if (nativeCodec.verifyBlocks(blocks, checksums, at, count)) return blocks;
      throw new CfsError("CORRUPT", `blocks of fragment ${index} of segment ${segment.id} have a wrong checksum`);
    } catch (reason) {
      this.give(blocks);
      throw reason;
    }
  }

  verify(blocks: Uint8Array, checksums: Uint8Array, firstBlock: number): Promise<void> | null {
    return blocks.length >= threadBytesMin && this.#threads?.isRunning === true
      ? this.#threads.verify(blocks, checksums, firstBlock)
      : null;
  }

  rebuild(k: number, present: readonly (Uint8Array | null)[], wanted: number, target: Uint8Array): Promise<void> | null {
    return target.length >= threadBytesMin && this.#threads?.isRunning === true ? this.#threads.rebuild(k, present, wanted, target) : null;
  }

  take(lengthBytes: number): Promise<Uint8Array> {
    return Promise.resolve(this.#memory.allocate(lengthBytes));
  }

  give(buffer: Uint8Array): void {
    this.#memory.release(buffer);
  }

  close(): Promise<void> {
    return this.#links.close();
  }
}
