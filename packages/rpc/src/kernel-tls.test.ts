/** The switch and its fall-back. test/trust/kernel-tls.test.ts has kernels that encrypt. */
import { silentLogger, systemRandom } from "@cfs/core";
import type { LogFields } from "@cfs/core";
import { kernelTlsObstacle } from "@cfs/native";
import { expect, onTestFinished, test, vi } from "vitest";
import { NetworkTransport } from "./network-transport.ts";
import { RpcServer } from "./rpc-server.ts";
import { machineClock as clock } from "./testing/clock.ts";
import { EchoClient } from "./testing/echo.ts";
import { SecureParts } from "./testing/secure-parts.ts";
import { TransportChoice } from "./transport-choice.ts";
import { plainPayloadPool } from "./transport.ts";
import type { Connection } from "./transport.ts";

function choose(value: string | undefined, warnings: unknown[] = []): Promise<TransportChoice> {
  vi.stubEnv("CFS_KERNEL_TLS", value);
  onTestFinished(() => void vi.unstubAllEnvs());
  const logger = { ...silentLogger, warn: (_: string, fields?: LogFields) => void warnings.push(fields?.["reason"]) };
  return TransportChoice.open({ clock, logger, random: systemRandom() }, { transport: "tcp" });
}

async function echo(serverChoice: TransportChoice, choice: TransportChoice): Promise<void> {
  const secure = await SecureParts.create();
  const onConnection = (connection: Connection): void => {
    connection.onFrames = (frames) =>
      frames.forEach(({ head, payload }) => connection.send({ head: Buffer.from(head), payload: [payload] }, () => {}));
  };
  const parts = { clock, choice: serverChoice, security: secure.server };
  const server = await RpcServer.listen(parts, { host: "127.0.0.1", port: 0 }, { onConnection, routes: [] });
  onTestFinished(() => server.close());
  const security = secure.client(await secure.credentials("client", "2"));
  const transport = new NetworkTransport({ clock, choice, security: () => security }, { isLocalPreferred: false });
  const connection = await transport.connect(server.address, { timeoutMs: 20_000 });
  expect(await new EchoClient(connection, plainPayloadPool).round()).toBeNull();
  await connection.close();
}

test.each([undefined, "", "off", " Off "])("it is off with %j", async (value) => {
  const warnings: unknown[] = [];
  expect([(await choose(value, warnings)).kernelTls, warnings]).toEqual([null, []]);
});

test("a misspelt value is refused", async () => {
  await expect(choose("yes")).rejects.toThrow('CFS_KERNEL_TLS is "yes"; set it to on or off');
});

test("connections work with it on any kernel, and the process names an obstacle once", async () => {
  const [warnings, obstacle] = [[], kernelTlsObstacle()];
  await echo(await choose("on", warnings), await choose("ON", warnings));
  expect(warnings).toEqual(obstacle === null ? [] : [obstacle]);
});

test("each end reports a socket that the kernel refuses, and goes on", async () => {
  const refusals: string[] = [];
  const choice = (end: string) => new TransportChoice(undefined, false, { onRefused: (reason) => refusals.push(`${end}: ${reason}`) });
  await echo(choice("server"), choice("client"));
  const isRefused = /not loaded|refuses/.test(kernelTlsObstacle() ?? "");
  const ends = refusals.map((text) => /^(\w+): the kernel refuses TLS 1.3/.exec(text)?.[1] ?? text).sort();
  expect(ends).toEqual(isRefused ? ["client", "server"] : []);
});
