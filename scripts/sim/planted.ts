/**
 * Proof that the simulator can fail: every planted bug is switched on by itself, and must be found
 * within so many seeds.
 *
 * Prints a table: the bug, the seed that finds it, and the promise that it breaks.
 */
import type { Family } from "@cfs/testkit/sim";

import { ShareThread } from "./share.ts";

export interface PlantedOptions {
  readonly seedsMax: number;
  readonly workerCount: number;
  /** Only this one. */
  readonly bug: string | null;
  /** Where the search begins, by "FAMILY BUG". The default is seed 1. */
  readonly firstSeeds?: Readonly<Record<string, number>>;
}

interface Row {
  readonly text: string;
  readonly isFound: boolean;
}

export async function runPlanted(families: readonly Family[], options: PlantedOptions): Promise<boolean> {
  const tasks = families.flatMap((family) => family.planted.map((bug) => ({ family, bug })));
  const wanted = tasks.filter(({ bug }) => options.bug === null || options.bug === bug);
  const rows: Row[] = [];
  const work = async (): Promise<void> => {
    const thread = new ShareThread();
    for (let task = wanted.shift(); task !== undefined; task = wanted.shift()) {
      const row = await hunt(thread, task.family, task.bug, options);
      rows.push(row);
      // A run takes many minutes, and one that is ended early should still tell something.
      console.log(row.text);
    }
    await thread.close();
  };
  console.log("| family | planted bug | seed | broken promise |\n|---|---|---|---|");
  await Promise.all(Array.from({ length: Math.min(options.workerCount, wanted.length) }, work));
  const missed = rows.filter(({ isFound }) => !isFound);
  console.log(`\n${rows.length - missed.length} of ${rows.length} planted bugs were found within ${options.seedsMax} seeds`);
  return missed.length === 0 && rows.length > 0;
}

async function hunt(thread: ShareThread, family: Family, bug: string, { seedsMax, firstSeeds }: PlantedOptions): Promise<Row> {
  const from = firstSeeds?.[`${family.name} ${bug}`] ?? 1;
  const share = { family: family.name, from, step: 1, end: from + seedsMax, planted: bug, minutes: null, stopsAtFirst: true };
  const { violation } = await thread.run(share, () => {});
  const found = violation === null ? `**missed in ${seedsMax}** | ` : `${violation.seed} | ${violation.promise}`;
  return { isFound: violation !== null, text: `| ${family.name} | \`${bug}\` | ${found} |` };
}
