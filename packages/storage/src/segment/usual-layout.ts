/**
 * The layout and the drives of new segments, while some drives are full or avoided. Pure.
 *
 * Invariant: a full drive costs data fragments. It costs neither parity nor spread, unless drives
 * are missing as well (`forOutage`).
 */
import { compareDriveClasses } from "@cfs/core";
import { isAsSafe, layoutOver, spreadOf } from "./placement.ts";
import type { Layout, PlacedDrive, Spread } from "./placement.ts";
import { bySize, fitOf, narrowedTo, Stripes } from "./stripes.ts";
import type { SizedDrive } from "./stripes.ts";
import type { ClassedDrive } from "./targets.ts";

export interface UsualLayout<Drive> {
  readonly layout: Layout;
  readonly spread: Spread;
  readonly drives: readonly Drive[];
  /** Small drives whose last space is kept for others. */
  readonly spared: ReadonlySet<number>;
}

/** User bytes that fit in the usual layout, and in the narrower ones that are as safe. */
export function usualBytes(drives: readonly SizedDrive[], memberCount: number = drives.length): number {
  const layout = layoutOver(drives, memberCount);
  return layout === null ? 0 : Math.round(fitOf(drives, layout, spreadOf(drives, layout)).dataBytes);
}

/**
 * Without the missing drives, a second parity fragment may fit only on small ones. Writes then go
 * on with one, as where too few drives are left, and the healer adds the second later. Returns the
 * drives with that limit, or nothing if it would not even double their space.
 */
export function forOutage<Drive extends PlacedDrive>(left: readonly Drive[], memberCount: number): Drive[] {
  const limited = left.map((drive) => ({ ...drive, safetyLimit: "one-loss" as const }));
  return usualBytes(bySize(limited)) > 2 * usualBytes(bySize(left), memberCount) ? limited : [];
}

/** Null without a drive. */
export function usualLayout<Drive extends ClassedDrive>(
  writable: readonly Drive[],
  memberCount: number,
  isAnyMissing: boolean,
): UsualLayout<Drive> | null {
  const responsive = writable.filter(({ isAvoided, isFull }) => isAvoided !== true || isFull === true);
  const choices = isAsSafe(responsive, writable, memberCount) ? [responsive, writable] : [writable];
  if (isAnyMissing) choices.push(forOutage(writable, memberCount));
  const fastest = classToSpare(writable);
  const small = smallToSpare(writable, memberCount);
  const tests: readonly ((drive: Drive) => boolean)[] = [
    ({ index, isFull, isTight, driveClass }) =>
      !isFull && !(isTight && (small.has(index) || (fastest !== undefined && driveClass === fastest))),
    ({ isFull }) => !isFull,
    // A full file system gets space back only by copies, so they may borrow the reserve.
    ({ isSpent }) => !isSpent,
    () => true,
  ];
  for (const hasSpace of tests) {
    for (const all of choices) {
      const widest = layoutOver(all, memberCount);
      if (widest === null) continue;
      const [drives, spread] = [all.filter(hasSpace), spreadOf(all, widest)];
      const layout = narrowedTo(drives, widest, spread);
      if (layout !== null) return { layout, spread, drives, spared: hasSpace === tests[0] ? small : new Set() };
    }
  }
  return null;
}

/**
 * The fastest class keeps its last space for journal and state, until a slower drive runs short.
 */
function classToSpare(drives: readonly ClassedDrive[]): string | undefined {
  const [fastest, next] = [...new Set(drives.flatMap(({ driveClass }) => driveClass ?? []))].sort(compareDriveClasses);
  return next === undefined || drives.some(({ driveClass, isTight }) => isTight && driveClass !== fastest) ? undefined : fastest;
}

/** A drive is large if the widest layout leaves more than this share of it empty. */
const largeRestShare = 0.25;

/**
 * Small drives keep their last space until a large one runs short. Rebuilds and the codes of
 * directories can need exactly them, and the usual layout can do without.
 */
function smallToSpare(drives: readonly ClassedDrive[], memberCount: number): ReadonlySet<number> {
  const layout = layoutOver(drives, memberCount);
  if (layout === null || !drives.some(({ isTight }) => isTight)) return new Set();
  const sized = bySize(drives);
  const rest = new Stripes(sized, layout.k + layout.m, spreadOf(drives, layout)).rest(sized);
  const { large = [], small = [] } = Object.groupBy(sized, ({ bytes }, at) =>
    (rest[at]?.bytes ?? 0) > largeRestShare * bytes ? "large" : "small",
  );
  return new Set(large.length === 0 || large.some(({ isTight }) => isTight) ? [] : small.map(({ index }) => index));
}
