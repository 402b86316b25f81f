/**
 * Prepares a checkout and runs what was asked for: `npm run quickstart` and `npm test` both start
 * here.
 *
 * Plain JavaScript for Node 20 without dependencies, because it runs before anything is installed.
 * It puts the pinned Node and pnpm into .toolchain/, the packages into node_modules/ and the addon
 * into native/, and never touches the machine's own Node.
 * Invariant: a step leaves its stamp only after it succeeded, so an interrupted set-up goes on
 * where it stopped. The pinned versions stand in package.json (engines); the steps are in
 * scripts/setup/.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildDashboard } from "./setup/dashboard.mjs";
import { installGuestKernel } from "./setup/guest-kernel.mjs";
import { installPackages } from "./setup/packages.mjs";
import { buildNative } from "./setup/native.mjs";
import { installMoto, installOldestFsspec, installPythonChecks, installPythonUsers, installS3Clients } from "./setup/python.mjs";
import { installSambaModule } from "./setup/samba-module.mjs";
import { checkSystem } from "./setup/system.mjs";
import { installToolchain } from "./setup/toolchain.mjs";
import { generateTypes } from "./setup/types.mjs";
import { SetupProblem, lockCheckout, pinnedEnvironment, pinnedNode, root } from "./setup/step.mjs";

const scriptByTask = {
  quickstart: "quickstart.ts",
  package: "package.ts",
  test: "test.ts",
  "test:data": "test-data.ts",
  "test:system": "test-system.ts",
};
const [task = "only", ...rest] = process.argv.slice(2);

/** `stop` and `destroy` of the quickstart must work even where nothing can be built any more. */
function needsSetup() {
  return !(task === "quickstart" && (rest[0] === "stop" || rest[0] === "destroy"));
}

async function setUp() {
  const unlock = lockCheckout();
  try {
    const isTest = task.startsWith("test");
    const testLevel = task === "test:system" ? task : "test";
    await checkSystem(isTest ? testLevel : task === "package" && !rest.includes("--local") && rest.join() !== "wheel" ? "package" : "run");
    await installToolchain();
    await installPackages();
    await generateTypes();
    // pip waits for the network while cargo compiles. The lock stays until both have ended.
    const steps = [buildNative(), buildDashboard()];
    if (isTest) steps.push(installMoto(), installPythonChecks());
    if (task === "test:system")
      steps.push(installS3Clients(), installPythonUsers(), installOldestFsspec(), installSambaModule(), installGuestKernel());
    await Promise.allSettled(steps);
    await Promise.all(steps);
  } finally {
    unlock();
  }
}

/**
 * Runs the task under the pinned Node. Ctrl-C reaches the task itself, which tidies up; SIGTERM is
 * handed on. This process waits for it.
 */
async function runTask(script) {
  if (!existsSync(pinnedNode)) throw new SetupProblem("this checkout is not set up, so there is nothing to stop or destroy");
  const args = ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning", join(root, "scripts", script), ...rest];
  const child = spawn(pinnedNode, args, { cwd: process.env.INIT_CWD ?? process.cwd(), stdio: "inherit", env: pinnedEnvironment() });
  process.on("SIGINT", () => {});
  for (const signal of ["SIGTERM", "SIGHUP"]) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, "exit");
  return code ?? 130;
}

async function main() {
  if (task !== "only" && !(task in scriptByTask)) {
    throw new SetupProblem(
      `unknown task "${task}"`,
      "Use: npm run quickstart [-- MOUNTPOINT|stop|destroy], npm run package, npm test, npm run test:data, or npm run test:system",
    );
  }
  if (task === "quickstart" && rest.some((word) => ["--help", "-h", "help"].includes(word))) {
    process.stdout.write(readFileSync(new URL("quickstart/usage.txt", import.meta.url)));
    return 0;
  }
  if (needsSetup()) await setUp();
  return task === "only" ? 0 : runTask(scriptByTask[task]);
}

try {
  process.exitCode = await main();
} catch (reason) {
  if (!(reason instanceof SetupProblem)) throw reason;
  console.error(`\ncfs set-up: ${reason.message}${reason.cure ? `\n  ${reason.cure}` : ""}`);
  process.exitCode = reason.exitCode;
}
