/**
 * How far the containers of a drive are swept.
 *
 *   DRIVE/swept-below-257-0   empty; the containers below 257 have no orphans in lineage 0
 *
 * A forced repair begins another lineage, whose records may name less. A wrong mark can waste space
 * or time, and never frees anything. It is a name for the reasons in container-numbers.ts.
 * No drive has a mark before `rulesWithDerivedKeys`.
 */
import { openPlain } from "../device/io.ts";
import type { Io } from "../device/io.ts";
import { nullIfMissing } from "./container-files.ts";

export interface SweepMark {
  readonly below: number;
  readonly lineage: number;
}

const pattern = /^swept-below-([1-9]\d{0,14})-(0|[1-9]\d{0,14})$/;

/** A crash can leave two. Then the lower one counts. */
export function sweepMarkIn(names: readonly string[]): SweepMark | null {
  const found = names.map((name) => pattern.exec(name)).filter((match) => match !== null);
  const marks = found.map(([, below, lineage]) => ({ below: Number(below), lineage: Number(lineage) }));
  return marks.toSorted((one, other) => one.below - other.below)[0] ?? null;
}

/** One call at a time. */
export async function writeSweepMark(io: Io, drive: string, { below, lineage }: SweepMark): Promise<void> {
  const name = `swept-below-${below}-${lineage}`;
  await io.close(await io.open(`${drive}/${name}`, { ...openPlain, create: true }));
  await io.syncDirectory(drive);
  for (const other of await io.list(drive))
    if (other !== name && pattern.test(other)) await io.unlink(`${drive}/${other}`).catch(nullIfMissing);
}
