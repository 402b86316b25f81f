/**
 * A node serves before it has the settings of the tier and has opened the bucket. Meanwhile nearly
 * full drives take writes as they do with a tier, and the acknowledgements wait for it.
 */
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { DriveFill, writeThroughShare } from "@cfs/engine";
import type { Port, Ports } from "@cfs/engine";

const lookMs = 20;
const windowBytes = 2 << 20;

export function openingTier(engine: Ports<"capacity" | "reads" | "tier">, clock: Clock): Port<"tier"> {
  const fill = new DriveFill(engine.capacity);
  const mustWait = (): boolean => engine.tier === hooks && fill.share >= writeThroughShare;
  let waiting: Promise<void> | null = null;
  const wait = async (): Promise<void> => {
    while (mustWait()) await pause(clock, lookMs);
    waiting = null;
    await engine.tier?.whenAcknowledgeable();
  };
  const hooks: Port<"tier"> = {
    read: (...range) => engine.reads.read(...range),
    needs: () => false,
    creditBytes: () => fill.creditBytes,
    windowBytes: () => windowBytes,
    whenAcknowledgeable: () => (mustWait() ? (waiting ??= wait()) : null),
  };
  return hooks;
}
