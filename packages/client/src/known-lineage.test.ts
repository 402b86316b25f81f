import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import { discardConnection, NetworkTransport, RpcServer } from "@cfs/rpc";
import type { LineageJudge } from "@cfs/rpc";
import { lineageOf, lineageText, mapEpochAfterRepair } from "@cfs/trust";
import { expect, onTestFinished, test } from "vitest";
import { lineageJudge } from "./known-lineage.ts";

const clusterId = "c".repeat(32);
const clock = systemClock();
const repaired = mapEpochAfterRepair(7, 2);

test.each([true, false])("a client that has met the repaired cluster uses no other server (local: %s)", async (isLocalPreferred) => {
  const home = mkdtempSync(join(tmpdir(), "cfs-lineage-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  /** Without a map epoch, the server is of 0.2.0. */
  const meet = async (judgeLineage: LineageJudge, mapEpoch?: number, id = clusterId): Promise<string> => {
    const shown = mapEpoch === undefined ? {} : { lineage: () => lineageText(lineageOf(id, mapEpoch)) };
    const server = await RpcServer.listen(
      { clock },
      { host: "127.0.0.1", port: 0 },
      {
        ...shown,
        routes: [],
        closeTimeoutMs: 20,
        onConnection: (connection) => Object.assign(connection, { onFrames: () => undefined, onClosed: () => undefined }),
      },
    );
    try {
      const transport = new NetworkTransport({ clock, judgeLineage }, { isLocalPreferred });
      await discardConnection(await transport.connect(server.address, { timeoutMs: 20_000 }));
      return "served";
    } catch (reason) {
      return `${CfsError.from(reason).code} ${CfsError.from(reason).text}`;
    } finally {
      await server.close();
    }
  };
  const running = lineageJudge({ logger: silentLogger, home });
  expect([await meet(running), await meet(running, 7), readdirSync(home)]).toEqual(["served", "served", []]);
  expect(await meet(running, repaired + 5)).toBe("served");
  for (const judge of [running, lineageJudge({ logger: silentLogger, home }, clusterId)]) {
    for (const givenUp of [undefined, 7, 1_000_000, mapEpochAfterRepair(7, 3)])
      expect(await meet(judge, givenUp)).toMatch(/^UNREACHABLE .*force-quorum/);
    expect([await meet(judge, repaired), await meet(judge, 1, "d".repeat(32))]).toEqual(["served", "served"]);
  }
  expect(await meet(running, mapEpochAfterRepair(repaired, 1))).toBe("served");
  expect(await meet(running, repaired)).toContain("force-quorum");
});
