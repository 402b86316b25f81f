/**
 * The checks of the Rust workspace: format, clippy without warnings, and tests. Use:
 * pnpm test:native
 *
 * Tests use the test profile, because link-time optimization of each test program takes longer than
 * a second build. The addon needs Node to run, so its tests are in TypeScript.
 */
import { fileURLToPath } from "node:url";
import { runSteps } from "./steps.ts";

const cwd = fileURLToPath(new URL("../native/", import.meta.url));

process.exitCode = await runSteps([
  { name: "Rust format", command: ["cargo", "fmt", "--all", "--check"], cwd },
  { name: "clippy", command: ["cargo", "clippy", "--release", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"], cwd },
  {
    name: "Rust tests",
    command: ["cargo", "test", "--config", "profile.test.debug=false", "--workspace", "--exclude", "cfs-addon", "--locked", "--quiet"],
    cwd,
  },
]);
