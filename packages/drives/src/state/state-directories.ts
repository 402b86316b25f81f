/**
 * Where copies of the state are looked for at start: wherever one ever was, and on as many other drives as are wanting.
 *
 * Copies move when drives come and go, and the order of the drives on the command line means nothing; the freshest copies win when they are opened.
 */
import { readdir } from "node:fs/promises";
import type { Drive } from "@cfs/storage";
import type { CopyPlan } from "./copy-plan.ts";

export async function stateDirectories(drives: readonly Drive[], { copyCount, homeIds }: CopyPlan): Promise<string[]> {
  const rankOf = ({ driveId }: Drive): number => Number(!homeIds.includes(driveId));
  const paths = drives.toSorted((one, other) => rankOf(one) - rankOf(other)).map(({ statePath }) => statePath);
  const isThere = await Promise.all(paths.map(holdsSomething));
  const known = paths.filter((_, index) => isThere[index] === true);
  const others = paths.filter((path) => !known.includes(path));
  return [...known, ...others.slice(0, Math.max(0, copyCount - known.length))];
}

async function holdsSomething(path: string): Promise<boolean> {
  const names = await readdir(path).catch(() => []);
  return names.length > 0;
}
