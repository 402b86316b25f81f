/**
 * How much file data fits once it has its resting code. People see this figure, and no write is
 * admitted by it. Pure.
 *
 * Invariant: without an own code it is the figure of the usual layout, and it reaches 0 with that.
 */
import type { Code, Redundancy } from "@cfs/core";
import { autoCode, fitOf, layoutOver, Stripes, Targets, usualBytes } from "@cfs/storage";
import type { ClassedDrive, Target } from "@cfs/storage";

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
export function bytesInCode(drives: readonly FreeDrive[], target: Target, targets: Targets): number {
  if (!target.hasOwnCode) return usualBytes(drives);
  const { width, heightBytes } = new Stripes(drives, target.k + target.m, targets.spreadOf(target));
  return width < target.k + target.m ? 0 : Math.floor(heightBytes * target.k);
}

/** The code of resting data when only so many units have space. Null: the usual layout. */
function narrower({ m }: Code, unitCount: number, redundancy: Redundancy | undefined): Code | null {
  return redundancy === "auto" ? autoCode(unitCount + 1) : unitCount > m ? { k: unitCount - m, m } : null;
}

/** Fills each class in its code, and then what is left of all drives, as the mover would. */
export function restingSpace(drives: readonly FreeDrive[], redundancy: Redundancy | undefined): RestingSpace {
  const targets = targetsOver(drives);
  const [usual, joint] = [targets.ideal({}), targets.ideal({ redundancy })];
  const classed = (targets.areClassesApart ? targets.classes : [])
    .map((driveClass) => targets.ideal({ redundancy, driveClass }))
    .filter(({ driveClass }, at) => driveClass === targets.classes[at]);
  let [left, rawBytes] = [drives, 0];
  const fill = (target: Target, mayNarrow: boolean): number => {
    let bytes = 0;
    for (let code: Code | null = target; code !== null;) {
      const own = left.filter(({ driveClass }) => target.driveClass === undefined || driveClass === target.driveClass);
      const stripes: Stripes = new Stripes(own, code.k + code.m, targets.spreadOf(target));
      const isWhole: boolean = stripes.width === code.k + code.m;
      if (isWhole) {
        bytes += stripes.heightBytes * code.k;
        rawBytes += stripes.heightBytes * stripes.width;
        left = stripes.rest(left);
      }
      code = mayNarrow && target.hasOwnCode ? narrower(code, stripes.width - Number(isWhole), redundancy) : null;
    }
    return bytes;
  };
  const parts = classed.map((target) => ({ target, bytes: Math.floor(fill(target, redundancy === "auto")) }));
  const ownBytes = parts.reduce((sum, { bytes }) => sum + bytes, 0) + (joint.hasOwnCode ? fill(joint, true) : 0);
  const rest = fitOf(left, usual, targets.spreadOf(usual));
  if (rest.k > 0) rawBytes += rest.dataBytes * rawCostOf({ k: rest.k, m: usual.m });
  const [admittedBytes, fitBytes] = [usualBytes(drives), ownBytes + rest.dataBytes];
  const hasOwnCode = (classed.length > 0 ? classed : [joint]).some((target) => target.hasOwnCode);
  // All data is first admitted in the usual layout.
  const bytes = (hasOwnCode || classed.length > 0) && admittedBytes > 0 ? Math.round(fitBytes) : admittedBytes;
  return {
    bytes,
    cost: fitBytes > 0 ? rawBytes / fitBytes : rawCostOf(usual),
    parts: parts.length > 0 ? parts : [{ target: joint, bytes }],
  };
}
