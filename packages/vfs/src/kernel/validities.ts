/**
 * How long the kernel may keep the attributes of an inode, the names that lead to it, and the names
 * that are missing in it.
 *
 * Invariant: it keeps something only under a lease that is marked as trusted, so that it forgets
 * that before the lease goes back (slot-forgetting.ts).
 */
import type { Clock, HeldMode, InodeNumber } from "@cfs/core";
import { steadyMs } from "@cfs/guesses";
import type { Leases } from "../leases/leases.ts";
import type { Validity } from "../ports/vfs.ts";

export interface ValiditiesParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly leases: Pick<Leases, "isHeld" | "isContested" | "leaseOn" | "trust">;
}

/** Long enough to cost nothing, short enough that a kernel drops what it never uses again. */
const trustedMs = 3_600_000;
const trusted: Validity = Object.freeze({ attributesMs: trustedMs, entryMs: trustedMs });
const untrusted: Validity = Object.freeze({ attributesMs: 0, entryMs: 0 });
/**
 * What the kernel keeps of a directory that others use too. A shared lease proves only its name.
 * A writer is the next to be recalled, and a name costs more to take back than attributes.
 */
const steadyValidity: Readonly<Record<HeldMode, Validity>> = {
  shared: Object.freeze({ attributesMs: 0, entryMs: trustedMs }),
  read: trusted,
  write: Object.freeze({ attributesMs: trustedMs, entryMs: 0 }),
};

export class Validities {
  readonly #parts: ValiditiesParts;

  constructor(parts: ValiditiesParts) {
    this.#parts = parts;
  }

  of(ino: InodeNumber): Validity {
    const { leases } = this.#parts;
    return leases.isHeld(ino) && !leases.isContested(ino) && leases.trust(ino) ? trusted : untrusted;
  }

  /**
   * Each path through a directory costs two requests while the kernel keeps nothing of it. So a
   * steady lease is trusted although others use the directory.
   */
  ofDirectory(ino: InodeNumber): Validity {
    const { leases, clock } = this.#parts;
    const held = leases.leaseOn(ino);
    if (held === undefined || (held.mode !== "shared" && !leases.isContested(ino))) return this.of(ino);
    const nowMs = clock.monotonicMs();
    const isSteady = nowMs >= (held.steadyAtMs ??= nowMs + steadyMs);
    return isSteady && leases.trust(ino) ? steadyValidity[held.mode as HeldMode] : untrusted;
  }
}
