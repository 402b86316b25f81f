/** Needs root, FUSE and the history of the repository. 0.5.0 did not ask whose server it had. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts, workerOf } from "@cfs/testkit";
import { expect, test } from "vitest";
import { cfs, patiently, SharedMachine, whyWaiting } from "../trust/shared-machine.ts";
import { buildMs, builtRelease } from "./built-release.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const [ada, eve] = [4711, 4713];

test("an upgraded mount of 0.5.0 keeps the user of its server, and takes no other", { timeout: buildMs, skip: why !== null }, async () => {
  const release = await builtRelease("4b1b8cd8");
  await using machine = await SharedMachine.open();
  const mnt = machine.folder("mnt");
  const first = await machine.startServer(ada, "drive-of-ada");
  const { pid } = JSON.parse(await machine.must(0, [release, "mount", "--json", mnt])) as { pid: number };
  await machine.must(0, cfs("mount", "--upgrade", mnt));
  await writeFile(join(mnt, "before"), "before", { flush: true });

  await machine.stop(first, "SIGKILL");
  const second = await machine.startServer(eve, "drive-of-eve");
  process.kill(workerOf(pid), "SIGKILL");
  await expect.poll(() => whyWaiting(mnt), patiently).toContain(`belongs to the user ${eve}`);
  await machine.stop(second, "SIGKILL");

  await machine.startServer(ada, "drive-of-ada");
  await writeFile(join(mnt, "after"), await readFile(join(mnt, "before")), { flush: true });
  await machine.must(0, cfs("umount", mnt));
});
