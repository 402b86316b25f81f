/** All that the engine knows of origins. They themselves are `@cfs/origin`. */
import type { OriginRange } from "@cfs/namespace";
import type { FileRange, LookAtOrigin } from "@cfs/session/server";

export interface OriginHooks {
  /** Bytes that only the bucket has. It is called in the turn that has found that out. */
  read(range: OriginRange, cut: number): Promise<FileRange>;
  readonly look: LookAtOrigin;
  /** The space that evictions on this node will free. A writer waits for `awaitedBytes`, or 0. */
  comingBytes(awaitedBytes: number): number;
}
