/** Needs root and FUSE. Without certificates, server and client each ask who the other one is. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { cfs, patiently, SharedMachine, whyWaiting } from "./shared-machine.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const [ada, eve] = [4711, 4713];
const list = (...flags: readonly string[]): string[] => cfs("admin", "ls", "/", ...flags);
const refused = (option: string): object => ({ code: 1, stdout: "", stderr: expect.stringContaining(option) as string });

test.skipIf(why !== null)("a client takes another user's server only if it is told to, and a mount keeps that choice", async () => {
  await using machine = await SharedMachine.open();
  const [config, mnt] = [join(machine.base, "server.yaml"), machine.folder("mnt")];
  await writeFile(config, `allowUser: [nobody, ${eve}]\n`, { mode: 0o644 });
  const first = await machine.startServer(ada, "drive-of-ada");
  await machine.must(0, ["env", `SUDO_UID=${ada}`, ...list()]);
  expect(await machine.run(eve, ["env", `SUDO_UID=${ada}`, ...list()])).toMatchObject(refused(`--server-user ${ada}`));
  expect(await machine.run(eve, list("--server-user", String(ada)))).toMatchObject(refused(`--allow-user ${eve}`));
  expect(await machine.run(0, cfs("mount", mnt))).toMatchObject(refused(`--server-user ${ada}`));
  await machine.must(0, cfs("mount-helper", "127.0.0.1:9400", mnt, "-o", `server_user=${ada}`));
  await writeFile(join(mnt, "before"), "before", { flush: true });

  await machine.stop(first, "SIGKILL");
  const second = await machine.startServer(eve, "drive-of-eve");
  await expect.poll(() => whyWaiting(mnt), patiently).toContain(`belongs to the user ${eve}`);
  await machine.stop(second, "SIGKILL");

  await machine.startServer(ada, "drive-of-ada", "--config", config);
  await machine.must(eve, ["env", `CFS_SERVER_USER=${ada}`, ...list()]);
  await writeFile(join(mnt, "after"), await readFile(join(mnt, "before")), { flush: true });
  await machine.must(0, cfs("umount", mnt));
});
