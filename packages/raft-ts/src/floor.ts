/**
 * A replica that has left its group may drop its log, and join again under the same number.
 *
 * It keeps its term, its vote and a floor: a committed entry that is at least as new as its log
 * was. It helps no candidate whose log is older than that, itself included. So replicas that have
 * missed its removal cannot make a majority with it.
 */

export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

export const noFloor: LogPosition = { index: 0, term: 0 };

/** Compares the ends of two logs, as an election does (thesis, section 3.6.1). */
export function isOlder(one: LogPosition, other: LogPosition): boolean {
  return one.term < other.term || (one.term === other.term && one.index < other.index);
}
