/**
 * `npm run test:data` after the set-up: the long tests that guard data, which vitest.config.ts
 * lists, and the simulator. That has no deadlines, so it runs while the others leave a core idle.
 */
import { fileURLToPath } from "node:url";
import { withIdleStep } from "./idle-step.ts";
import { runSteps } from "./steps.ts";
import type { Step } from "./steps.ts";

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

const node = [process.execPath, "--conditions=cfs-source", "--disable-warning=ExperimentalWarning"] as const;
const simulator: Step = { name: "simulator", command: [...node, here("sim.ts"), "--ci"] };
const tests: Step = { name: "tests that guard data", command: ["vitest", "run", ...process.argv.slice(2)] };

process.chdir(here("../"));
Object.assign(process.env, { CFS_SYSTEM_TESTS: "data", CFS_TEST_BUNDLED: "1" });
process.exitCode = await withIdleStep(simulator, () => runSteps([tests]));
