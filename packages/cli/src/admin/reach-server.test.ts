/** Which server a command reaches, if it was given several. */
import { once } from "node:events";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { RpcServer } from "@cfs/rpc";
import { machineClock as clock, SecureParts } from "@cfs/rpc/testing";
import { expect, onTestFinished, test } from "vitest";
import { reachServer } from "./reach-server.ts";

test.for(["TLS", "plain"])("a frozen first server does not hold a command up: %s", { timeout: 10_000 }, async (kind, { signal }) => {
  const [cluster, host] = [kind === "TLS" ? await SecureParts.create() : null, "127.0.0.1"];
  const parts = { clock, security: cluster?.client(await cluster.credentials("client", "a")) ?? null };
  const frozen = createServer((socket) => socket.on("error", () => socket.destroy()).resume()).listen(0, host);
  onTestFinished(() => void frozen.close());
  await once(frozen, "listening");
  const live = await RpcServer.listen(
    { clock, security: cluster?.server ?? null },
    { host, port: 0 },
    { onConnection: (connection) => void connection.close(), routes: [] },
  );
  onTestFinished(() => live.close());
  const server = { host, port: (frozen.address() as AddressInfo).port, others: [live.address] };
  await using client = await reachServer(parts, { server, cluster: server, mayAskAny: false, timeoutMs: 3_600_000, signal });
  expect(client.peer).toBe(`${host}:${live.address.port}`);
});
