/**
 * Ten years of ordinary life: churn up to 90 % of the space, logs, short mounts, unequal drives
 * that come and go, wrong clocks, months without power, and new addresses.
 *
 * Promises, beside those of household.ts and calendar.ts: a further drive never lowers the free
 * space; a drive that is replaced gets empty; after each year all data is right and safe.
 */
import { coverageByWord, noteViolation, outcomeOf, simulationOf } from "../family.ts";
import type { Family } from "../family.ts";
import { bySumsAbove, standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { SafetyViolation } from "../violation.ts";
import { AgingCluster } from "./aging-cluster.ts";
import { Calendar } from "./calendar.ts";
import { Household } from "./household.ts";

const yearCount = 10;
const drivesMax = 12;

const planted: Readonly<Record<string, Partial<MountRules>>> = {
  /** The records of deleted segments go, and their fragments stay. */
  keepGarbage: { engine: ({ segments }) => void (segments.freeAll = () => Promise.resolve()) },
  /** The fragments of a lost drive are not rebuilt. */
  healNothing: { engine: (_engine, { healer }) => void (healer.tick = () => Promise.resolve()) },
};

export const yearsFamily: Family = {
  name: "years",
  about: "1 to 5 servers live for ten years, with unequal drives, wrong clocks and long pauses",
  planted: Object.keys(planted),
  coverage: coverageByWord,
  async run(seed, options) {
    const sim = simulationOf(seed, options);
    const cluster = new AgingCluster({
      sim,
      rules: { ...standardMountRules, ...(seed % 2 === 0 && bySumsAbove(4)), ...planted[options.planted ?? ""] },
    });
    const [household, events] = [new Household(cluster), [] as string[]];
    const violation = await live(cluster, household, events).then(
      () => null,
      (reason: unknown) => noteViolation(sim, reason),
    );
    const { checkCount, callCount: operationCount } = household;
    return outcomeOf(sim, { checkCount, operationCount, faultCount: events.length, violation, covered: [...new Set(events)] });
  },
};

async function live(cluster: AgingCluster, household: Household, events: string[]): Promise<void> {
  const { random, servers } = cluster;
  const calendar = new Calendar(cluster);
  await cluster.start();
  await household.moveIn();
  await calendar.moveIn();
  for (let year = 1; year <= yearCount; year++) {
    cluster.sim.note(0, "year", year);
    await calendar.beginYear();
    await household.runShortJobs();
    await household.churn(Math.min(0.9, 0.15 * year));
    if (random.chance(0.4)) events.push(await calendar.setWrongClocks());
    if (random.chance(0.5)) events.push(await changeDrive(cluster));
    if (random.chance(0.3)) events.push(await calendar.switchOff(random.between(31, 300)));
    await calendar.endYear(year);
    await cluster.settle(() => household.unsafeFile);
    await household.checkBytes();
  }
  await cluster.admin("the state is to be checked", () => servers.check());
}

/** Returns what has happened. */
async function changeDrive(cluster: AgingCluster): Promise<string> {
  const { random, servers } = cluster;
  const server = random.pick(servers.list);
  const { bays } = server;
  if (servers.list.flatMap((one) => one.bays.list).length < drivesMax && random.chance(0.3)) {
    const emptyBytes = (): Promise<number> => cluster.availableBytes().then(() => cluster.engine.capacity.report.emptyBytes);
    const beforeBytes = await emptyBytes();
    await cluster.restart([server], () => bays.insert(cluster.drawDriveBytes()));
    const afterBytes = await emptyBytes();
    if (afterBytes < beforeBytes) throw new SafetyViolation("a drive adds space", `${beforeBytes} bytes became ${afterBytes}`);
    return "a further drive";
  }
  const [old, isDead] = [random.pick(bays.list), random.chance(0.5)];
  cluster.sim.note(server.process.id, isDead ? "loses" : "replaces", old.path);
  await cluster.restart([server], () => {
    if (isDead) bays.pull(old);
    bays.insert(Math.max(old.sizeBytes, cluster.drawDriveBytes()));
  });
  const index = cluster.engine.table.records.findIndex(({ id }) => id === old.driveId);
  if (!isDead) {
    await cluster.admin("a drain waits", ({ book }) => book?.setDriveState(index, "draining"));
    await cluster.until(() => (servers.engine?.overview.isEmpty(index) === true ? null : `drive ${index} does not get empty`));
    bays.pull(old);
  }
  await cluster.admin("a removal waits", ({ book }) => book?.setDriveState(index, "removed"));
  return isDead ? "a dead drive" : "a replaced drive";
}
