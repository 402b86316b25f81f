/**
 * How much file data fits once it has its resting code. People see this figure, and no write is
 * admitted by it. Pure.
 *
 * Invariant: without an own code it is the figure of the usual layout, and it reaches 0 with that.
 */
import type { Code, Redundancy } from "@cfs/core";
import { domainOf, hostOf, layoutOver, Targets } from "@cfs/storage";
import type { ClassedDrive, Target } from "@cfs/storage";
import { bestUserBytes, stripeBytes } from "./capacity.ts";

export interface FreeDrive extends ClassedDrive {
  readonly bytes: number;
}

export interface RestingPart {
  readonly target: Target;
  readonly bytes: number;
}

export interface RestingSpace {
  readonly bytes: number;
  /** Raw bytes for one byte of it. */
  readonly cost: number;
  /** One for each class that can hold data alone, or one for all drives. */
  readonly parts: readonly RestingPart[];
}

export function rawCostOf({ k, m }: Code): number {
  return (k + m) / k;
}

/** The choices of a cluster that has only these drives. */
export function targetsOver(members: readonly ClassedDrive[]): Targets {
  return new Targets({ members, writable: members, preferred: members, layout: layoutOver(members) });
}

/** An own code has one fragment in each unit, so the smallest units can limit it. */
export function bytesInCode(drives: readonly FreeDrive[], target: Target, unit: Targets["unit"]): number {
  if (!target.hasOwnCode) return bestUserBytes(drives);
  const units = Map.groupBy(drives, (one) => (unit === "drive" ? one.index : unit === "server" ? hostOf(one) : domainOf(one)));
  return stripeBytes([...units.values()], target, 1);
}

export function restingSpace(drives: readonly FreeDrive[], redundancy: Redundancy | undefined): RestingSpace {
  const [usualBytes, usualCost] = [bestUserBytes(drives), rawCostOf(layoutOver(drives) ?? { k: 1, m: 0 })];
  const roomy = drives.filter(({ bytes }) => bytes > 0);
  const targets = targetsOver(roomy);
  const classed = targets.classes
    .map((driveClass) => targets.ideal({ redundancy, driveClass }))
    .filter(({ driveClass }, at) => driveClass === targets.classes[at]);
  const parts = (classed.length > 0 ? classed : [targets.ideal({ redundancy })]).map((target) => {
    const own = roomy.filter(({ driveClass }) => target.driveClass === undefined || driveClass === target.driveClass);
    return { target, bytes: bytesInCode(own, target, targets.unit) };
  });
  const fitBytes = parts.reduce((sum, { bytes }) => sum + bytes, 0);
  if (fitBytes === 0 || !parts.some(({ target }) => target.hasOwnCode)) return { bytes: usualBytes, cost: usualCost, parts };
  const cost = parts.reduce((sum, { target, bytes }) => sum + bytes * rawCostOf(target), 0) / fitBytes;
  // What finds no place in a wide code stays narrow. And all data is first admitted as narrow data.
  return { bytes: Math.floor(Math.min(Math.max(fitBytes, usualBytes), (usualBytes * usualCost) / cost)), cost, parts };
}
