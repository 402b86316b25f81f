/**
 * `npm test` after the set-up: types, lint, format, tidy, Python, Rust, the unit tests, one system
 * test of each product, and the data of releases.
 *
 * vitest runs last, so that the whole output ends with its closing lines.
 */
import { fileURLToPath } from "node:url";
import { runSteps } from "./steps.ts";
import type { Step } from "./steps.ts";

const node = process.execPath;
const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

const steps: readonly Step[] = [
  { name: "types", command: ["tsc", "-b", "tsconfig.source.json"] },
  { name: "lint", command: ["oxlint"] },
  { name: "format", command: ["oxfmt", "--check"] },
  { name: "tidy", command: [node, here("tidy.ts")] },
  { name: "python", command: [node, here("check-python.ts")] },
  { name: "native", command: [node, here("check-native.ts")] },
  { name: "unit tests, and one test of each product", command: ["vitest", "run", ...process.argv.slice(2)] },
];

process.chdir(here("../"));
Object.assign(process.env, { CFS_SYSTEM_TESTS: "first", CFS_TEST_BUNDLED: "1" });
process.exitCode = await runSteps(steps);
