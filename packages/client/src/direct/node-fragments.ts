/** The fragments of read plans, fetched from their nodes. */
import { CfsError } from "@cfs/core";
import type { PayloadPool } from "@cfs/rpc";
import type { PlannedPlace, PlannedSegment } from "@cfs/session";
import type { FragmentSource } from "@cfs/storage/reading";
import { BlockLinks } from "./block-links.ts";
import type { BlockLinksParts } from "./block-links.ts";

const away = new CfsError("UNREACHABLE", "the drive of a fragment is away");

export class NodeFragments implements FragmentSource<PlannedSegment> {
  readonly takesParts = true;
  readonly #memory: PayloadPool;
  readonly #links: BlockLinks;

  constructor(parts: BlockLinksParts) {
    this.#memory = parts.memory;
    this.#links = new BlockLinks(parts);
  }

  isHere({ places }: PlannedSegment, index: number): boolean {
    const { address } = places[index] as PlannedPlace;
    return address !== "" && this.#links.isHere(address);
  }

  fetch({ places }: PlannedSegment, index: number, offsetBytes: number, lengthBytes: number): Promise<Uint8Array> {
    const { address, ticket } = places[index] as PlannedPlace;
    if (address === "" || this.#links.isClosed) return Promise.reject(away);
    return this.#links.to(address).read(ticket, offsetBytes, lengthBytes);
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
