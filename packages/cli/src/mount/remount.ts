/** Changes the flags that the kernel keeps for a mount. With `-i`, mount(8) calls no helper. */
import { spawnSync } from "node:child_process";
import { CfsError } from "@cfs/core";

/** The last of the words has the options. */
export function remountWith(mountpoint: string, words: readonly string[]): void {
  const { status, stderr, error } = spawnSync("mount", ["-i", ...words, mountpoint], { encoding: "utf8", timeout: 10_000 });
  if (status === 0) return;
  const why = stderr === "" || stderr === null ? (error?.message ?? `exit code ${status ?? "none"}`) : stderr.trim().replaceAll("\n", " ");
  throw new CfsError("NOT_PERMITTED", `${mountpoint} cannot be remounted with ${words.at(-1)}: ${why}`);
}
