/** Epochs that lack some shards or some mounts, and the bugs to plant in them. */
import type { Holdings } from "@cfs/session/server";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Family, RunOptions, RunOutcome } from "../family.ts";
import { noteViolation, outcomeOf, simulationOf } from "../family.ts";
import { drawClusterPlan } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { runMount } from "../mount/mount-run.ts";
import { DarkSite } from "./dark-site.ts";
import { comeLate } from "./late-mount.ts";
import { loseMajority, moments } from "./lost-majority.ts";

const plantedBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** The sweeper takes the shards that answer for all. */
  sweepWhileDark: {
    engine: ({ shards: { team } }, { sweeper }) => {
      if (team.isWhole || !team.isCoordinator) return;
      team.mustBeWhole = () => undefined;
      sweeper.sweep().catch(() => undefined);
    },
  },
  /** A transaction whose home does not answer counts as aborted. */
  abortForDarkHome: {
    shards: ({ tenures }) => {
      const access = tenures.access.bind(tenures);
      tenures.access = (shard, caller) => ({
        ...access(shard, caller),
        ...(tenures.team.isDark(shard) && { fateOf: async () => "aborted" }),
      });
    },
  },
  /** A leader gets the table of the move before the last one. Each run has its own tables. */
  get tableOfEarlierTerm(): Partial<MountRules> {
    const tables = new Map<number, Holdings | null>();
    return {
      sharing: (sharing) => {
        const take = sharing.takeShard.bind(sharing);
        sharing.takeShard = (shard, recorded, holdings, ...rest) => {
          take(shard, recorded, tables.get(shard) ?? holdings, ...rest);
          tables.set(shard, holdings);
        };
      },
    };
  },
  /** A shard that returns keeps the sessions that the first shard has dropped. */
  deadSessionReturns: {
    engine: ({ sessions: { summons } }) => {
      const deliver = summons.deliver.bind(summons);
      summons.deliver = (all) => deliver(all).then(() => []);
    },
  },
};

/** As the family `cluster`, whose other faults are rarer here. */
function drawDarkPlan(random: SimRandom): MountPlan {
  const plan = drawClusterPlan(random);
  const meanUsBetween = new Map([...plan.meanUsBetween].map(([kind, meanUs]) => [kind, 5 * meanUs])).set("loseMajority", 2e6);
  const servers = { serverCount: random.between(10, 15), lateCount: 0, victim: null, graceMs: 600_000 };
  return { ...plan, ...servers, placement: { shardCount: 8, isScattered: true }, meanUsBetween, troubleUs: 40e6 };
}

/** The last digit of the seed: 0 to 3 the moments, 4 a late mount, and from 5 on random work. */
async function run(seed: number, options: RunOptions): Promise<RunOutcome> {
  const rules = { ...standardMountRules, ...plantedBugs[options.planted ?? ""] };
  if (seed % 10 > moments.length) return runMount(seed, options, rules, drawDarkPlan);
  const moment = moments[seed % 10];
  return runStory(seed, options, { rules }, (site) => (moment === undefined ? comeLate(site) : loseMajority(site, moment)));
}

export async function runStory(
  seed: number,
  options: RunOptions,
  { rules, serverCount }: { readonly rules: MountRules; readonly serverCount?: number },
  story: (site: DarkSite) => Promise<void>,
): Promise<RunOutcome> {
  const sim = simulationOf(seed, options);
  const site = new DarkSite(sim, rules, serverCount);
  let violation: Error | null = null;
  try {
    await site.start();
    await story(site);
  } catch (reason) {
    violation = noteViolation(sim, reason);
  }
  const { checkCount, operationCount, faultCount } = site;
  return outcomeOf(sim, { checkCount, operationCount, faultCount, violation });
}

export const darkFamily: Family = {
  name: "dark",
  about: "10 to 15 servers: a group loses its majority during a transaction, or a mount is away while a shard moves",
  planted: Object.keys(plantedBugs),
  run,
};
