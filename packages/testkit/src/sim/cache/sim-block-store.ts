/** The cache disk of a simulated machine, as one life of a mount sees it: slow, and forgetful. */
import { MemoryStore } from "@cfs/client";
import type { Block, Miss, Placing } from "@cfs/client";
import type { BlockName } from "@cfs/core";
import type { ReadResult } from "@cfs/vfs";

import type { SimRandom } from "../engine/sim-random.ts";
import { SafetyViolation } from "../violation.ts";

export interface SimBlockStoreParts {
  /** All mounts share both maps, through all their lives. */
  readonly blocks: Map<BlockName, Uint8Array>;
  /** The first content of each name, also of the blocks that are lost. */
  readonly contents: Map<BlockName, Uint8Array>;
  readonly random: SimRandom;
  readonly delay: () => Promise<void>;
  readonly fail: (violation: SafetyViolation) => void;
}

const lossRate: number = 0.2;

export class SimBlockStore extends MemoryStore {
  override readonly blocks: Map<BlockName, Uint8Array>;
  readonly #parts: SimBlockStoreParts;

  constructor(parts: SimBlockStoreParts) {
    super();
    this.blocks = parts.blocks;
    this.#parts = parts;
  }

  override async read(block: Block, offsetBytes: number, lengthBytes: number): Promise<ReadResult | Miss> {
    await this.#seek(block);
    return super.read(block, offsetBytes, lengthBytes);
  }

  override async keep(block: Block, pin?: string): Promise<boolean> {
    await this.#seek(block);
    return super.keep(block, pin);
  }

  override async put(block: Block, parts: readonly Uint8Array[], placing: Placing): Promise<boolean> {
    const { contents, delay, fail } = this.#parts;
    const bytes = Buffer.concat(parts);
    if (!bytes.equals(contents.get(block.name) ?? bytes)) {
      fail(new SafetyViolation("a name has one content", `block ${Buffer.from(block.name, "latin1").toString("hex")} has two`));
      return false;
    }
    contents.set(block.name, bytes);
    await delay();
    return super.put(block, parts, placing);
  }

  async #seek({ name }: Block): Promise<void> {
    await this.#parts.delay();
    if (this.#parts.random.chance(lossRate)) this.blocks.delete(name);
  }
}
