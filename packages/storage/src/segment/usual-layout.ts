/**
 * The layout and the drives of new segments, while some drives are full or avoided. Pure.
 *
 * Invariant: a full drive costs data fragments. It costs neither parity nor spread.
 */
import { compareDriveClasses } from "@cfs/core";
import { isAsSafe, layoutOver, spreadOf } from "./placement.ts";
import type { Layout, Spread } from "./placement.ts";
import { narrowedTo } from "./stripes.ts";
import type { ClassedDrive } from "./targets.ts";

export interface UsualLayout<Drive> {
  readonly layout: Layout;
  readonly spread: Spread;
  readonly drives: readonly Drive[];
}

/** Null without a drive. */
export function usualLayout<Drive extends ClassedDrive>(writable: readonly Drive[], memberCount: number): UsualLayout<Drive> | null {
  const responsive = writable.filter(({ isAvoided, isFull }) => isAvoided !== true || isFull === true);
  const choices = isAsSafe(responsive, writable, memberCount) ? [responsive, writable] : [writable];
  const fastest = classToSpare(writable);
  const tests: readonly ((drive: Drive) => boolean)[] = [
    ({ isFull, isTight, driveClass }) => !isFull && !(isTight && fastest !== undefined && driveClass === fastest),
    ({ isFull }) => !isFull,
    // A full file system gets space back only by copies, so they may borrow the reserve.
    ({ isSpent }) => !isSpent,
    () => true,
  ];
  for (const hasSpace of tests) {
    for (const all of choices) {
      const widest = layoutOver(all, memberCount);
      if (widest === null) return null;
      const [drives, spread] = [all.filter(hasSpace), spreadOf(all, widest)];
      const layout = narrowedTo(drives, widest, spread);
      if (layout !== null) return { layout, spread, drives };
    }
  }
  return null;
}

/** The fastest class keeps its last space for journal and state, until a slower drive runs short. */
function classToSpare(drives: readonly ClassedDrive[]): string | undefined {
  const [fastest, next] = [...new Set(drives.flatMap(({ driveClass }) => driveClass ?? []))].sort(compareDriveClasses);
  return next === undefined || drives.some(({ driveClass, isTight }) => isTight && driveClass !== fastest) ? undefined : fastest;
}
