/**
 * `npm run test:system` after the set-up: the system tests that `npm test` leaves out, and the
 * simulator. That has no deadlines, so it runs while the others leave a core idle.
 *
 * With arguments it runs only the system tests that they name, also those of `npm test`.
 */
import { fileURLToPath } from "node:url";
import { withIdleStep } from "./idle-step.ts";
import { runSteps } from "./steps.ts";
import type { Step } from "./steps.ts";

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const named = process.argv.slice(2);

const node = [process.execPath, "--conditions=cfs-source", "--disable-warning=ExperimentalWarning"] as const;
/** Built inside a test, a release would use up its time and starve the others. */
const releases: Step = { name: "earlier releases", command: [...node, here("../test/releases/built-release.ts")] };
const simulator: Step = { name: "simulator", command: [...node, here("sim.ts"), "--ci"] };
const chosen = named.length > 0 ? ["--project", "system", ...named] : [];
const tests = (): Promise<number> => runSteps([{ name: "system tests", command: ["vitest", "run", ...chosen] }]);

process.chdir(here("../"));
if (named.length > 0) process.exitCode = await tests();
else {
  Object.assign(process.env, { CFS_SYSTEM_TESTS: "rest", CFS_TEST_BUNDLED: "1" });
  process.exitCode = (await runSteps([releases])) || (await withIdleStep(simulator, tests));
}
