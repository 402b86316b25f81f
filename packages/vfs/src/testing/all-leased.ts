/** For tests of parts: leases of a mount that nobody shares the file system with. */
import { systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { Leases } from "../leases/leases.ts";
import type { LeasesParts } from "../leases/leases.ts";

class AllLeased extends Leases {
  override allows(): boolean {
    return true;
  }

  override isTrueSince(): boolean {
    return true;
  }

  override made(): void {}

  override isHeld(): boolean {
    return true;
  }
}

export function allLeased(): Leases {
  return new AllLeased(idleParts(systemClock()));
}

/** Of a mount that has nothing cached or open. */
export function idleParts(clock: Clock): LeasesParts {
  return {
    clock,
    take: () => Promise.resolve(),
    isOpen: () => false,
    contentsOf: () => ({ written: [], open: [], cached: [] }),
    knownToKernel: () => [],
    forgetClosed: () => Promise.resolve(),
    forget: () => Promise.resolve(),
    releaseClosed: () => undefined,
    keep: () => undefined,
    release: () => undefined,
  };
}
