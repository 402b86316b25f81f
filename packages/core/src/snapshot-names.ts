/** The names of snapshots. Each is a file name in `.snapshots`, and needs no quotes in a shell. */
import type { Name } from "./brand.ts";
import { UsageError } from "./typed-values.ts";

const snapshotNameMax = 128;

export function snapshotName(text: string): Name {
  if (text.length <= snapshotNameMax && /^[A-Za-z0-9][\w.-]*$/.test(text)) return text as Name;
  const rule = `up to ${snapshotNameMax} of A-Z a-z 0-9 . _ -, with a letter or a digit first`;
  throw new UsageError(`"${text.slice(0, 2 * snapshotNameMax)}" is not a name for a snapshot; expected ${rule}`);
}

/** Such as 2027-01-31-235900, in UTC, so names sort by age. A name that is taken gets a number. */
export function nameByTime(prefix: string, timeMs: number, taken: readonly { readonly name: string }[]): Name {
  const base = prefix + new Date(timeMs).toISOString().slice(0, 19).replace("T", "-").replaceAll(":", "");
  const names = new Set(taken.map(({ name }) => name));
  let name = base;
  for (let count = 2; names.has(name); count++) name = `${base}-${count}`;
  return name as Name;
}
