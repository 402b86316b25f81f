/** One "Blocks" stream to each node in use. */
import { CfsError, Periodic } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { PayloadPool } from "@cfs/rpc";
import { BlockLink, linkTickMs } from "./block-link.ts";
import type { BlockLinkParts } from "./block-link.ts";

export interface BlockLinksParts extends Omit<BlockLinkParts, "take" | "give" | "nodeCount"> {
  /** The connections receive into it. */
  readonly memory: PayloadPool;
  readonly clock: Clock;
}

export class BlockLinks {
  readonly #parts: BlockLinkParts;
  readonly #links = new Map<string, BlockLink>();
  readonly #ticks: Periodic;
  isClosed = false;

  constructor(parts: BlockLinksParts) {
    this.#parts = {
      ...parts,
      take: (lengthBytes) => parts.memory.allocate(lengthBytes),
      give: (bytes) => parts.memory.release(bytes),
      nodeCount: () => this.#links.size,
    };
    this.#ticks = new Periodic(parts, { intervalMs: linkTickMs, failure: "checking the streams to the nodes failed" }, () => this.#tick());
  }

  /** True also for a node that was not tried yet. */
  isHere(address: string): boolean {
    return this.#links.get(address)?.isHere !== false;
  }

  to(address: string): BlockLink {
    if (this.isClosed) throw new CfsError("UNREACHABLE", "the mount is closing");
    let link = this.#links.get(address);
    if (link === undefined) {
      this.#links.set(address, (link = new BlockLink(this.#parts, address)));
      this.#ticks.start();
    }
    return link;
  }

  async #tick(): Promise<void> {
    const idle = [...this.#links].filter(([, link]) => link.isIdle);
    for (const [address] of idle) this.#links.delete(address);
    for (const link of this.#links.values()) link.tick();
    await Promise.all(idle.map(([, link]) => link.close()));
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.#ticks.close();
    await Promise.all([...this.#links.values()].map((link) => link.close()));
  }
}
