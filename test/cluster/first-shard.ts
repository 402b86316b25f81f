/** For tests that need a file which the coordinator serves. */
import { equal } from "node:assert/strict";
import { constants, open } from "node:fs/promises";
import { join } from "node:path";
import { run } from "@cfs/testkit";

const tmpFile = 0o20000000 | constants.O_DIRECTORY;

/** A file that begins without a name gets the slot of the root directory. */
export async function makeInFirstShard(root: string, name: string): Promise<void> {
  await using file = await open(root, tmpFile | constants.O_RDWR);
  const { code, stderr } = await run("ln", ["-L", `/proc/${process.pid}/fd/${file.fd}`, join(root, name)], { timeoutMs: 60_000 });
  equal(code, 0, stderr);
}
