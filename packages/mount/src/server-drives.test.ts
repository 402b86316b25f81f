import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { CfsError, type ErrorCode, systemClock } from "@cfs/core";
import { RpcServer, serveUnary } from "@cfs/rpc";
import { expect, onTestFinished, test } from "vitest";
import { localDrivesOf } from "./server-drives.ts";

/** Asks a server that first answers with these errors. */
async function ask(failures: ErrorCode[]): Promise<string[]> {
  const clock = systemClock();
  const home = mkdtempSync(join(tmpdir(), "cfs-server-drives-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const routes = serveUnary(
    { clock },
    { driveList: adminService.driveList, nodeList: adminService.nodeList },
    {
      async driveList() {
        const code = failures.shift();
        if (code !== undefined) throw new CfsError(code, "not now");
        return { drives: [] };
      },
      nodeList: async () => ({ nodes: [], version: "", nowMs: 0, removedIds: [], heardAddresses: [] }),
    },
  );
  const rpc = await RpcServer.listen({ clock }, { host: "127.0.0.1", port: 0 }, { onConnection: () => undefined, routes });
  onTestFinished(() => rpc.close());
  return localDrivesOf({ ...rpc.address, others: [] }, home);
}

test("a mount waits for a cluster that has no coordinator for a moment", async () => {
  expect(await ask(["UNREACHABLE", "UNREACHABLE"])).toEqual([]);
});

test("a refusal is not asked again", async () => {
  await expect(ask(["ACCESS_DENIED"])).rejects.toMatchObject({ code: "ACCESS_DENIED" });
});
