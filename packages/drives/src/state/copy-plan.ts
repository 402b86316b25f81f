/**
 * Which drives of a node have its journal and its state. Pure (docs/adr/0080-journal-on-flash.md).
 */
import { compareDriveClasses } from "@cfs/core";
import type { JournalPlan } from "@cfs/storage";

export interface CopyPlan extends JournalPlan {
  /** They have the state, and the node starts only with one of them. Empty: any drives. */
  readonly homeIds: readonly string[];
}

export interface RatedDrive {
  readonly driveId: string;
  readonly driveClass: string;
  /** It is well, and has space. */
  readonly isFit: boolean;
}

export const usualPlan: CopyPlan = { copyCount: 3, preferredIds: [], homeIds: [] };
/** One more than the parity of any code. */
export const copyCountMax = 9;

/** Among equal drives the earlier one wins. */
export function rankDrives<One extends RatedDrive>(drives: readonly One[]): One[] {
  return drives.toSorted((one, other) => Number(other.isFit) - Number(one.isFit) || compareDriveClasses(one.driveClass, other.driveClass));
}

/** There are fewer copies than usual only where another one would lie on a slower drive. */
export function planCopies(ranked: readonly RatedDrive[], copiesMin: number): CopyPlan {
  const best = ranked[0]?.driveClass ?? "";
  const fullCount = Math.max(usualPlan.copyCount, copiesMin);
  if (ranked.every(({ driveClass }) => driveClass === best)) return { ...usualPlan, copyCount: fullCount };
  const fastCount = ranked.filter(({ driveClass, isFit }) => isFit && driveClass === best).length;
  const hasSlower = fastCount > 0 && ranked.some(({ driveClass }) => compareDriveClasses(best, driveClass) < 0);
  const copyCount = hasSlower ? Math.min(fullCount, Math.max(fastCount, copiesMin)) : fullCount;
  const ids = ranked.map(({ driveId }) => driveId);
  return { copyCount, preferredIds: ids.slice(0, Math.max(copyCount, fastCount)).sort(), homeIds: ids.slice(0, copyCount).sort() };
}

export function isSamePlan(one: CopyPlan, other: CopyPlan): boolean {
  const textOf = ({ copyCount, preferredIds, homeIds }: CopyPlan): string => JSON.stringify([copyCount, preferredIds, homeIds]);
  return textOf(one) === textOf(other);
}

export function isCopyPlan(value: unknown): value is CopyPlan {
  const { copyCount, preferredIds, homeIds } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const areIds = [preferredIds, homeIds].every((ids) => Array.isArray(ids) && ids.every((id) => typeof id === "string"));
  return areIds && typeof copyCount === "number" && Number.isInteger(copyCount) && copyCount >= 1 && copyCount <= copyCountMax;
}
