/**
 * Writes refused changes in the format of kept ones, where they wait for `saveKept` (replay.ts).
 */
import type { ClientId } from "@cfs/core";
import type { RefusedChange } from "@cfs/vfs";
import { sessionVersion } from "../format/session-format.ts";
import { encodeBasis } from "./kept-basis.ts";
import { KeptChanges } from "./kept-changes.ts";
import type { KeptMemory } from "./kept-changes.ts";
import type { Refusal } from "./session-parts.ts";
import { commandFrame } from "./unsettled-commands.ts";

export class RefusedMemory {
  readonly #kept: KeptChanges;
  #count = 0;

  private constructor(kept: KeptChanges) {
    this.#kept = kept;
  }

  /** Null when the memory has no room. */
  static over(region: KeptMemory, { server, mountpoint, owner, reason }: Refusal): RefusedMemory | null {
    const kept = KeptChanges.over(region);
    kept?.begin({ clientId: "" as ClientId, server, mountpoint: mountpoint.slice(-500), sessionVersion, refusal: reason.slice(0, 300) });
    if (owner !== null) kept?.nameOwner(owner);
    return kept && new RefusedMemory(kept);
  }

  /**
   * Copies the change. False when the memory has no room for it, or had none for an earlier one.
   */
  add({ command, basis, payload }: RefusedChange): boolean {
    const seq = ++this.#count;
    return this.#kept.add(seq, commandFrame(seq, command, payload).head, payload, basis === null ? undefined : encodeBasis(basis)) !== null;
  }
}
