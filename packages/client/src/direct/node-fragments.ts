/** The fragments of read plans, fetched from their nodes. It has one link to each node in use. */
import { CfsError, Periodic } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { PayloadPool } from "@cfs/rpc";
import type { PlannedPlace, PlannedSegment } from "@cfs/session";
import type { FragmentSource } from "@cfs/storage/reading";
import { BlockLink, linkTickMs } from "./block-link.ts";
import type { BlockLinkParts } from "./block-link.ts";

export interface NodeFragmentsParts extends Omit<BlockLinkParts, "give"> {
  /** The connections receive into it. */
  readonly memory: PayloadPool;
  readonly clock: Clock;
}

const away = new CfsError("UNREACHABLE", "the drive of a fragment is away");

export class NodeFragments implements FragmentSource<PlannedSegment> {
  readonly #parts: NodeFragmentsParts;
  readonly #links = new Map<string, BlockLink>();
  readonly #ticks: Periodic;
  #isClosed = false;

  constructor(parts: NodeFragmentsParts) {
    this.#parts = parts;
    this.#ticks = new Periodic(parts, { intervalMs: linkTickMs, failure: "checking the streams to the nodes failed" }, () => this.#tick());
    this.#ticks.start();
  }

  isHere({ places }: PlannedSegment, index: number): boolean {
    const { address } = places[index] as PlannedPlace;
    return address !== "" && this.#links.get(address)?.isHere !== false;
  }

  fetch({ places }: PlannedSegment, index: number, offsetBytes: number, lengthBytes: number): Promise<Uint8Array> {
    const { address, ticket } = places[index] as PlannedPlace;
    if (address === "" || this.#isClosed) return Promise.reject(away);
    let link = this.#links.get(address);
    if (link === undefined)
      this.#links.set(address, (link = new BlockLink({ ...this.#parts, give: (bytes) => this.give(bytes) }, address)));
    return link.read(ticket, offsetBytes, lengthBytes);
  }

  take(lengthBytes: number): Promise<Uint8Array> {
    return Promise.resolve(this.#parts.memory.allocate(lengthBytes));
  }

  give(buffer: Uint8Array): void {
    this.#parts.memory.release(buffer);
  }

  async #tick(): Promise<void> {
    const idle = [...this.#links].filter(([, link]) => link.isIdle);
    for (const [address] of idle) this.#links.delete(address);
    for (const link of this.#links.values()) link.tick();
    await Promise.all(idle.map(([, link]) => link.close()));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#ticks.close();
    await Promise.all([...this.#links.values()].map((link) => link.close()));
  }
}
