/**
 * `.snapshots/.by-time` of a mount shows the same snapshots under names that are their times. SMB
 * names a previous version by its time, and Samba finds it only in such a folder.
 */
import type { Name } from "@cfs/core";
import type { NamedCut } from "./snapshot-remote.ts";

/** The name of a snapshot never begins with a dot. */
export const byTimeName = ".by-time" as Name;

export interface TimedCut extends NamedCut {
  readonly ownName: Name;
}

/** Each step of a path asks, and a list can have 2,000 snapshots. */
const known = new WeakMap<readonly NamedCut[], readonly TimedCut[]>();

/** Such as `@GMT-2027.01.31-23.59.00` (MS-SMB, section 2.2.1.1.1). */
function tokenOf(second: number): Name {
  return `@GMT-${new Date(second * 1000).toISOString().slice(0, 19).replaceAll(/[-:]/g, ".").replace("T", "-")}` as Name;
}

/** A snapshot whose second is taken gets the next free one. */
export function namedByTime(list: readonly NamedCut[]): readonly TimedCut[] {
  const taken = new Set<number>();
  const timed = (snapshot: NamedCut): TimedCut => {
    let second = Math.floor(snapshot.timeMs / 1000);
    while (taken.has(second)) second++;
    taken.add(second);
    return { ...snapshot, ownName: snapshot.name, name: tokenOf(second) };
  };
  const named = known.get(list) ?? list.map(timed);
  known.set(list, named);
  return named;
}
