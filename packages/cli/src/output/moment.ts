/** A moment for people. It is in UTC, as in the names of snapshots. */
export function shownMoment(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
