/**
 * `pnpm sim`: runs seeds of the simulator, and says in one line how to see a failure again.
 *
 *   pnpm sim --raft --seed 8123            one seed; prints its trace hash, the same for the same commit everywhere
 *   pnpm sim --raft --seed 8123 --trace    the same as a story
 *   pnpm sim --raft --from 1 --count 500   many seeds, on `--workers` threads; or `--minutes 10` instead of a count
 *   pnpm sim --planted                     each planted bug must be found within 500 seeds
 *   pnpm sim --ci                          what CI runs: some seeds of each family, and the table of planted bugs
 *
 * Exit code 0: seeds ran and no promise was broken (with --planted: every bug was found). 1: not
 * so. 2: the arguments mean nothing, and nothing ran.
 */
import { setFlagsFromString } from "node:v8";
import { families, familyOf } from "@cfs/testkit/sim";
import { readArguments } from "./sim/arguments.ts";
import type { Arguments } from "./sim/arguments.ts";
import { tellSeed } from "./sim/one-seed.ts";
import { runPlanted } from "./sim/planted.ts";
import { runSeeds } from "./sim/many-seeds.ts";

/** Seeds that run for every change, by family: about two minutes on two threads. */
const ciSeeds: Readonly<Record<string, number>> = {
  raft: 100,
  shard: 12,
  swim: 30,
  mount: 15,
  sharded: 2,
  transaction: 6,
  cluster: 10,
  writers: 12,
  failover: 14,
  dark: 4,
  snapshots: 5,
  trash: 4,
  feed: 4,
  sites: 4,
  full: 2,
  tier: 3,
  origins: 20,
  services: 10,
  cache: 4,
  years: 2,
  power: 20,
};
/** These seeds found the rare planted bugs last time. `--planted` prints the present ones. */
const firstSeeds: Readonly<Record<string, number>> = {
  "cache namesIgnoreCut": 3,
  "cluster crossWithoutOrder": 3,
  "cluster freeNamedSegments": 3,
  "cluster othersExpectNobody": 4,
  "cluster packReleasedMemory": 3,
  "cluster sweepOwnShardsOnly": 3,
  "cluster trustParity": 145,
  "dark abortForDarkHome": 10,
  "dark tableOfEarlierTerm": 4,
  "failover forgetStrangers": 3,
  "failover laneOutlivesShard": 4,
  "failover summonNobody": 5,
  "full takeTheReserve": 4,
  "mount compactBeyondDurable": 7,
  "mount forgetClaimedLocks": 34,
  "mount giveBeforeClaims": 5,
  "mount keepLeasesOfTheDead": 6,
  "mount keepLocksOfTheDead": 9,
  "mount reviveTakenLocks": 53,
  "power anyMajorityAfterAFailure": 11,
  "power keepTheMatchOfWhoForgot": 2,
  "power neverUnsure": 6,
  "power onlyALoneCopyIsUnsure": 28,
  "power publishAtOnce": 5,
  "power waitForEver": 3,
  "power waitTooShort": 6,
  "raft changeBeforeTheTermHasCommitted": 18,
  "raft countLearners": 29,
  "raft forgetTheJointQuorum": 29,
  "raft openTheGateForAnotherEntry": 66,
  "raft twoChangesAtOnce": 18,
  "raft voteForALongerLogOfAnOlderTerm": 12,
  "services trashKeepsDrafts": 11,
  "origins forgetRequests": 15,
  "origins listWithoutFence": 55,
  "origins writeAfterRestore": 4,
  "sharded renameAgainInWrongShard": 3,
  "sites cursorBeforeSync": 10,
  "sites echo": 10,
  "sites tieByArrival": 3,
  "snapshots cutWithoutBarrier": 64,
  "snapshots mountsHoldNothing": 6,
  "snapshots swapOnlyLive": 4,
  "swim deathByHearsay": 14,
  "swim mixedValue": 12,
  "tier collectBlobsOfOthers": 5,
  "tier trustUnansweredUploads": 15,
  "writers kernelKeepsInodes": 120,
};

async function main({ values, asked }: Arguments): Promise<boolean> {
  const workerCount = Number(values.workers);
  if (values.help) {
    console.log(
      "pnpm sim [FAMILY…] [--seed N [--trace] [--bug NAME]] [--from N] [--count N | --minutes N] [--workers N] [--planted] [--ci]\n",
    );
    for (const { name, about } of families) console.log(`  --${name.padEnd(8)} ${about}`);
    return true;
  }
  if (values.ci) {
    const plan = asked.map((family) => ({ family, from: 1, count: ciSeeds[family.name] ?? 0 }));
    return (
      (await runSeeds(plan, { workerCount, minutes: null })) && runPlanted(asked, { seedsMax: 500, workerCount, bug: null, firstSeeds })
    );
  }
  if (values.planted) return runPlanted(asked, { seedsMax: Number(values.count ?? 500), workerCount, bug: values.bug ?? null });
  if (values.seed !== undefined) {
    const outcomes = [];
    for (const family of asked)
      outcomes.push(await tellSeed(family, Number(values.seed), { isTold: values.trace, planted: values.bug ?? null }));
    return outcomes.every((isGood) => isGood);
  }
  const minutes = values.minutes === undefined ? null : Number(values.minutes);
  const plan = asked.map(({ name }) => {
    const count = minutes === null ? Number(values.count ?? 100) : Number.MAX_SAFE_INTEGER;
    return { family: familyOf(name), from: Number(values.from), count };
  });
  return runSeeds(plan, { workerCount, minutes });
}

// Otherwise V8 collects the whole heap for each 64 MiB of buffers, which is a third of a run.
setFlagsFromString("--external-memory-accounted-in-global-limit");
const read = readArguments(process.argv.slice(2));
if (typeof read === "string") console.error(`pnpm sim: ${read}`);
process.exitCode = typeof read === "string" ? 2 : (await main(read)) ? 0 : 1;
