/**
 * Many writers of one directory or file, seen only through system calls. A seed plays some scenes.
 * Then all servers lose power, a new mount looks at everything, and the histories are judged.
 */
import { coverageByWord, noteViolation, outcomeOf, simulationOf } from "../family.ts";
import type { Family, RunOptions, RunOutcome } from "../family.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { plantedWriterBugs } from "./planted-writers.ts";
import { SceneRun } from "./scene-run.ts";
import { WritersSite } from "./writers-site.ts";

const sceneCount = 3;

export const writersFamily: Family = {
  name: "writers",
  about: "3 to 5 mounts with kernels in one directory or file: fail-overs, silent and killed mounts, snapshots, quotas",
  planted: Object.keys(plantedWriterBugs),
  run,
  coverage: coverageByWord,
};

async function run(seed: number, options: RunOptions): Promise<RunOutcome> {
  const sim = simulationOf(seed, options);
  const site = new WritersSite(sim, { ...standardMountRules, ...plantedWriterBugs[options.planted ?? ""] });
  const { cluster } = site;
  const runs: SceneRun[] = [];
  let present: SceneRun | null = null;
  let violation: Error | null = null;
  try {
    await site.start();
    while (runs.length < sceneCount) {
      present = new SceneRun(site, `scene${runs.length}`);
      runs.push(present);
      await present.play();
    }
    present = null;
    await site.losePower();
    for (present of runs) {
      await present.review(0);
      await present.judge();
    }
    present = null;
    await cluster.until(() => cluster.servers.unsettled);
    await cluster.finish("the state is not checked", cluster.servers.check());
  } catch (reason) {
    violation = noteViolation(sim, reason);
    if (present !== null) violation.message += ` in ${present.title}`;
  }
  return outcomeOf(sim, {
    checkCount: runs.reduce((sum, { history, stepCount }) => sum + Math.max(stepCount, history.operations.length), 0),
    operationCount: runs.reduce((sum, { stepCount }) => sum + stepCount, 0),
    faultCount: runs.filter(({ fault }) => fault !== "no fault").length,
    violation,
    covered: [...site.covered],
  });
}
