/** A relay between a client and a server, with TLS on loopback. */
import { randomBytes } from "node:crypto";
import { createServer } from "node:net";
import { setImmediate } from "node:timers/promises";
import { CfsError, formatAddress } from "@cfs/core";
import { afterEach, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { discardConnection } from "./first-to-connect.ts";
import { NetworkTransport } from "./network-transport.ts";
import type { RelayedConnection } from "./network-transport.ts";
import { Relay } from "./relay.ts";
import { RpcServer } from "./rpc-server.ts";
import type { ClientSecurity } from "./security.ts";
import { machineClock as clock } from "./testing/clock.ts";
import { SecureParts } from "./testing/secure-parts.ts";
import { plainPayloadPool } from "./transport.ts";
import type { Connection, OnConnection, StreamService } from "./transport.ts";

const patience = { timeout: 10_000 };
let cluster: SecureParts;
let client: ClientSecurity;
let target: RpcServer;
let middle: RpcServer;
let relay: Relay;
let accepted: Connection[];

function listen(onConnection: OnConnection): Promise<RpcServer> {
  return RpcServer.listen(
    { clock, security: cluster.server },
    { host: "127.0.0.1", port: 0 },
    { routes: [], onConnection, closeTimeoutMs: 200 },
  );
}

function echo(connection: Connection): void {
  accepted.push(connection);
  connection.onClosed = () => undefined;
  connection.onFrames = (frames) => frames.forEach(({ head, payload }) => connection.send({ head: Buffer.from(head), payload: [payload] }));
}

function transportOf(security: ClientSecurity): NetworkTransport {
  return new NetworkTransport({ clock, security: () => security }, { isLocalPreferred: false, closeTimeoutMs: 200 });
}

function through(
  security: ClientSecurity = client,
  to: RpcServer = target,
  service: StreamService = "Session",
): Promise<RelayedConnection> {
  return transportOf(security).connectThrough(middle.address, to.address, { timeoutMs: 10_000, service });
}

function endOf(connection: Connection): Promise<CfsError | null> {
  connection.onFrames = () => undefined;
  return new Promise((resolve) => (connection.onClosed = resolve));
}

beforeAll(async () => {
  cluster = await SecureParts.create();
  client = cluster.client(await cluster.credentials("client", "a"));
});

beforeEach(async () => {
  accepted = [];
  cluster.revoked.clear();
  target = await listen(echo);
  const nodeAt = (address: string): number | null => (address === formatAddress(target.address) ? 3 : null);
  relay = new Relay({ clock, pool: plainPayloadPool, nodeAt }, { tunnelsMax: 4 });
  middle = await listen((connection) => relay.accept(connection));
});

afterEach(() => Promise.all([middle.close(), target.close()]));

test("frames pass in both directions, and a clean close frees the tunnel", async () => {
  const { connection, closed } = await through();
  const sent = Array.from({ length: 8 }, () => randomBytes(1 << 20));
  const received: Uint8Array[] = [];
  const ended = endOf(connection);
  connection.onFrames = (frames) => received.push(...frames.map(({ payload }) => payload));
  for (const bytes of sent) connection.send({ head: Uint8Array.of(1), payload: [bytes] });
  await vi.waitFor(() => expect(received).toHaveLength(sent.length), patience);
  expect(Buffer.concat(received).equals(Buffer.concat(sent))).toBe(true);
  expect(relay.reports).toEqual([{ from: "127.0.0.1", certificate: "a".repeat(32), toNode: 3, tunnels: 1 }]);
  expect(relay.relayedBytes).toBeGreaterThan(16 << 20);
  await Promise.all([connection.close(), ended, closed]);
  await vi.waitFor(() => expect(relay.reports).toEqual([]), patience);
});

test("the target judges the client by its own certificate", async () => {
  const { connection } = await through();
  expect(accepted[0]?.identity).toEqual({ role: "client", id: "a".repeat(32), grants: [] });
  await expect(through(cluster.client(await cluster.credentials("client", "b")), target, "Drives")).rejects.toMatchObject({
    code: "NOT_PERMITTED",
  });
  cluster.revoked.add("a".repeat(32));
  target.recheck();
  expect(await endOf(connection)).toBeInstanceOf(CfsError);
  await expect(through()).rejects.toMatchObject({ code: "KEY_REVOKED" });
});

test("the relay connects only to nodes that it knows", async () => {
  const other = await listen(echo);
  await expect(through(client, other)).rejects.toThrow("knows no other server");
  await other.close();
  expect(accepted).toEqual([]);
});

test("the client learns that the target is down", async () => {
  await target.close();
  await expect(through()).rejects.toMatchObject({ code: "UNREACHABLE", details: { unreached: formatAddress(target.address) } });
});

test("a machine has a share of the tunnels, and all together have a maximum", async () => {
  const others = await Promise.all(["b", "c", "d", "e"].map(async (digit) => cluster.client(await cluster.credentials("client", digit))));
  const open = [await through()];
  await expect(through()).rejects.toThrow("1 tunnels of this machine");
  for (const other of others.slice(1)) open.push(await through(other));
  await expect(through(others[0])).rejects.toThrow("has 4 tunnels");
  await Promise.all(open.map(({ connection }) => discardConnection(connection)));
  await vi.waitFor(async () => discardConnection((await through()).connection), patience);
});

test("a stream that sends data before it has a target is closed", async () => {
  const stream = await transportOf(client).connect(middle.address, { timeoutMs: 10_000, service: "Relay" });
  stream.send({ head: Buffer.from(formatAddress(target.address)), payload: [Uint8Array.of(1)] });
  await endOf(stream);
  expect(accepted).toEqual([]);
});

test("a client that does not read stops the relay from reading", async () => {
  const streams: Connection[] = [];
  await middle.close();
  middle = await listen((connection) => {
    streams.push(connection);
    relay.accept(connection);
  });
  const flood = Buffer.alloc(64 << 20);
  const source = createServer((socket) => socket.on("error", () => undefined).end(flood));
  await new Promise<void>((resolve) => source.listen(0, "127.0.0.1", resolve));
  const address = `127.0.0.1:${(source.address() as { port: number }).port}`;
  relay = new Relay({ clock, pool: plainPayloadPool, nodeAt: (text) => (text === address ? 3 : null) }, { tunnelsMax: 4 });
  const stream = await transportOf(client).connect(middle.address, { timeoutMs: 10_000, service: "Relay" });
  stream.send({ head: Buffer.from(address), payload: [] });
  await vi.waitFor(() => expect(streams[0]?.queuedBytes).toBeGreaterThan(1 << 20), patience);
  for (let turn = 0; turn < 500; turn++) await setImmediate();
  expect(relay.relayedBytes).toBeLessThan(16 << 20);
  await endOf(stream);
  expect(relay.relayedBytes).toBe(flood.length);
  source.close();
});
