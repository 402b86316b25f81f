/**
 * Builds an earlier release in `.toolchain/` or in CFS_RELEASES_DIR, once. It needs the history of
 * the repository. As a program, it builds all of them.
 */
import { globSync, mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { run } from "@cfs/testkit";

const root = join(import.meta.dirname, "../..");
export const buildMs = 1_800_000;

/**
 * The release begins with what this checkout has compiled. Its set-up compares the stamp with its
 * own sources, and cargo finds those newer than the copies. So only equal code is reused.
 */
const script = `if [ ! -e "$2" ]; then
  rm -rf "$2.new"; git clone -q -n "$1" "$2.new"; git -C "$2.new" checkout -q "$3"
  (cd "$1"; cp -a --parents .toolchain/native.stamp native/{cfs.node*,cfs-supervisor,rocks-env.so,target/release} "$2.new" || :)
  mv "$2.new" "$2"
fi
node "$2/scripts/setup.mjs"`;

/** Returns the path of its program. */
export async function builtRelease(commit: string): Promise<string> {
  const folder = resolve(process.env["CFS_RELEASES_DIR"] ?? join(root, ".toolchain"));
  const checkout = join(folder, `release-${commit}`);
  mkdirSync(folder, { recursive: true });
  const words = [`${checkout}.lock`, "bash", "-ec", script, "build", root, checkout, commit];
  const { code, stderr } = await run("flock", words, { timeoutMs: buildMs });
  if (code !== 0) throw new Error(`the release was not built: ${stderr}`);
  return join(checkout, "cfs");
}

if (import.meta.main) for (const commit of globSync("+([0-9a-f])", { cwd: import.meta.dirname })) console.log(await builtRelease(commit));
