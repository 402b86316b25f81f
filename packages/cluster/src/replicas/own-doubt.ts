/**
 * A voter whose copies of the journal may all have gone bad is unsure after each start
 * (docs/adr/0133-unsure-voters.md). It needs no more copies than drives may fail for that.
 */
import { firstGroup, treeTableOf } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import { isSharingVote } from "@cfs/replication";
import { autoCode } from "@cfs/storage";
import type { JournalMarks } from "../peers/journal-marks.ts";

const usualParity = 2;

export function mayHaveForgotten(copyCount: number, parities: readonly number[] = []): boolean {
  return copyCount <= Math.max(usualParity, ...parities);
}

/** Call it before the node hears another one. */
export async function doubtOwnLog(
  replicas: Pick<Replicas, "driver" | "groups" | "machine" | "map" | "self">,
  copyCount: number,
  marks: Pick<JournalMarks, "keepOwn">,
): Promise<void> {
  const { nodes = [], isAuto = false } = replicas.map ?? {};
  const { state } = replicas.machine(firstGroup);
  const trees = nodes.length < 2 || state.trees.number === 0 ? [] : [...(await treeTableOf(state)).values()];
  const settings = [...trees.flatMap(({ storage }) => storage?.redundancy ?? []), ...(isAuto ? (["auto"] as const) : [])];
  const nodeCount = nodes.filter((node) => node.state !== "removed").length;
  const parities = settings.map((setting) => (setting === "auto" ? autoCode(nodeCount) : setting)?.m ?? 0);
  if (!mayHaveForgotten(copyCount, [...new Set(parities)])) return;
  const { driver, groups, self } = replicas;
  driver.standings.doubt();
  driver.standings.keepMark = () => marks.keepOwn();
  // The last process may have ended between that entry and its mark.
  if (groups.some((group) => isSharingVote(driver.status(group).configuration, self))) await marks.keepOwn();
}
