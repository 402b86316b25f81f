/**
 * Runs before the system tests, and bundles the program for them if CFS_TEST_BUNDLED is 1.
 *
 * Most tests start many processes. A command of the bundled program needs half the
 * processor time of one from the sources, and it is what the packages give to users.
 */
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { scriptArguments } from "@cfs/testkit";
import { launcherFlags } from "../scripts/package/program.ts";

const root = join(import.meta.dirname, "..");
/** It lies in the checkout, because guests and other users can read that. */
const folder = join(root, `.toolchain/bundled-${process.pid}`);

export function setup(): void {
  if (process.env["CFS_TEST_BUNDLED"] !== "1") return;
  execFileSync(process.execPath, scriptArguments(join(root, "scripts/package.ts"), ["--local", folder]), { stdio: "inherit" });
  process.env["CFS_TEST_PROGRAM"] = JSON.stringify([...launcherFlags(), join(folder, "packages/cli/src/main.cjs")]);
}

export function teardown(): void {
  rmSync(folder, { recursive: true, force: true });
}
