/**
 * Builds an earlier release in `.toolchain/` or in CFS_RELEASES_DIR, once. It needs the history of
 * the repository.
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { run } from "@cfs/testkit";

const root = join(import.meta.dirname, "../..");
export const buildMs = 1_800_000;

/** Returns the path of its program. */
export async function builtRelease(commit: string): Promise<string> {
  const checkout = resolve(process.env["CFS_RELEASES_DIR"] ?? join(root, ".toolchain"), `release-${commit}`);
  const fetch = existsSync(checkout) ? "" : 'git clone -q -n "$1" "$2"; git -C "$2" checkout -q "$3";';
  const script = `${fetch} node "$2/scripts/setup.mjs"`;
  const { code, stderr } = await run("bash", ["-ec", script, "build", root, checkout, commit], { timeoutMs: buildMs });
  if (code !== 0) throw new Error(`the release was not built: ${stderr}`);
  return join(checkout, "cfs");
}
