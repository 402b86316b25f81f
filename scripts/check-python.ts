/** Lint, format and types of python/, with the pinned tools of the set-up. */
import { join } from "node:path";
import { runSteps } from "./steps.ts";

const cwd = join(import.meta.dirname, "../python");
const tool = (name: string): string => join(cwd, "../.toolchain/python-checks/bin", name);

process.exitCode = await runSteps([
  { name: "ruff", command: [tool("ruff"), "check"], cwd },
  { name: "ruff format", command: [tool("ruff"), "format", "--check"], cwd },
  { name: "mypy", command: [tool("mypy")], cwd },
]);
