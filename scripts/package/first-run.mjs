/**
 * Builds the sources that `npm install -g git+…` has installed, when `cfs` first runs.
 *
 * No install script can do it: npm would first install the development packages, and it does not
 * understand a workspace of pnpm. The build runs in a copy, because Node runs no TypeScript below
 * node_modules. The program appears by one rename, so an interrupted build leaves none.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SetupProblem, pinnedEnvironment, root, run, say } from "../setup/step.mjs";

async function build(staged, copy) {
  for (const name of readdirSync(root).filter((each) => !each.startsWith("built")))
    cpSync(join(root, name), join(copy, name), { recursive: true });
  const env = { ...pinnedEnvironment(), INIT_CWD: copy };
  await run(process.execPath, [join(copy, "scripts/setup.mjs"), "package", "--local", join(staged, "cfs")], { cwd: copy, env });
  // Another first run may have been faster.
  if (!existsSync(join(root, "built"))) renameSync(join(staged, "cfs"), join(root, "built"));
}

const folders = [];
try {
  folders.push(mkdtempSync(join(root, "built-")));
  folders.push(mkdtempSync(join(tmpdir(), "cfs-build-")));
  say("this is the first run after npm install, so cfs is built now; that takes a few minutes");
  await build(...folders);
} catch (reason) {
  if (reason.code === "EACCES") console.error(`cfs: it is not built yet, and you cannot write to ${root}; run once: sudo cfs --version`);
  else if (reason instanceof SetupProblem) console.error(`cfs: the build failed: ${reason.message}`);
  else throw reason;
  process.exitCode = 1;
} finally {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
}
