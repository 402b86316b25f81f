/**
 * Everything that `npm test` checks after the set-up: types, lint, format, tidy, Rust, then unit
 * and system tests. The simulator has no deadlines, so it runs while the others leave a core idle.
 *
 * vitest runs last, both projects in one run, so that the whole output ends with its closing lines.
 */
import { fileURLToPath } from "node:url";
import { withIdleStep } from "./idle-step.ts";
import { runSteps } from "./steps.ts";
import type { Step } from "./steps.ts";

const node = process.execPath;
const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

const simulator: Step = {
  name: "simulator",
  command: [node, "--conditions=cfs-source", "--disable-warning=ExperimentalWarning", here("sim.ts"), "--ci"],
};
const steps: readonly Step[] = [
  { name: "types", command: ["tsc", "-b"] },
  { name: "lint", command: ["oxlint"] },
  { name: "format", command: ["oxfmt", "--check"] },
  { name: "tidy", command: [node, here("tidy.ts")] },
  { name: "native", command: [node, here("check-native.ts")] },
  { name: "unit and system tests", command: ["vitest", "run", ...process.argv.slice(2)] },
];

process.chdir(here("../"));
process.exitCode = await withIdleStep(simulator, () => runSteps(steps));
