/** TLS between machines: who gets in, who does not, and what each hears. */
import { createPrivateKey, hash, randomBytes } from "node:crypto";
import { connect as connectHttp2 } from "node:http2";
import type { AddressInfo } from "node:net";
import { connect as connectTls, createServer as createTlsServer } from "node:tls";
import { CfsError } from "@cfs/core";
import { callUnary, NetworkTransport, RpcServer } from "@cfs/rpc";
import type { ClientSecurity, Connection } from "@cfs/rpc";
import { machineClock, SecureParts } from "@cfs/rpc/testing";
import protobuf from "protobufjs";
import { afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { accessByMethod } from "./calls/service-calls.ts";
import { adminService } from "./services.ts";
import { adminRoutes } from "./testing/admin-handlers.ts";
import { stockRoot } from "./testing/stock-root.ts";

const parts = { clock: machineClock };
const timeoutMs = 10_000;
let cluster: SecureParts;
let stranger: SecureParts;
let server: RpcServer;
let accepted: PromiseWithResolvers<Connection>;

beforeAll(async () => {
  [cluster, stranger] = await Promise.all([SecureParts.create(), SecureParts.create()]);
  cluster.access = accessByMethod;
});

beforeEach(async () => {
  accepted = Promise.withResolvers();
  cluster.failures.length = 0;
  server = await RpcServer.listen(
    { ...parts, security: cluster.server },
    { host: "127.0.0.1", port: 0 },
    {
      routes: adminRoutes(parts, { aborts: [], requests: [] }),
      onConnection(connection) {
        connection.onFrames = (frames) => {
          for (const { head, payload } of frames) connection.send({ head: Buffer.from(head), payload: [payload] });
        };
        connection.onClosed = () => {};
        accepted.resolve(connection);
      },
      closeTimeoutMs: 500,
    },
  );
});

afterEach(() => server.close());

/** `isLocalPreferred`: false as from another machine. */
function connect(security: ClientSecurity, isLocalPreferred = false): Promise<Connection> {
  return new NetworkTransport({ ...parts, security: () => security }, { isLocalPreferred }).connect(server.address, { timeoutMs });
}

function status(security: ClientSecurity | null): Promise<unknown> {
  return callUnary({ ...parts, security }, server.address, adminService.status, {}, { timeoutMs });
}

test("a client of the cluster: frames there and back, and the server knows who it is", async () => {
  const connection = await connect(cluster.client(await cluster.credentials("client", "a", ["root"])));
  expect((await accepted.promise).identity).toEqual({ role: "client", id: "a".repeat(32), grants: ["root"] });
  const echo = new Promise<number>((resolve) => {
    connection.onFrames = ([frame]) => resolve(frame?.payload.length ?? 0);
  });
  connection.onClosed = () => {};
  connection.send({ head: Buffer.from("big"), payload: [Buffer.alloc(3_000_000, 7)] });
  expect(await echo).toBe(3_000_000);
  await connection.close();
});

test("who comes without a certificate, with a foreign one or in another role is rejected and hears why", async () => {
  const foreign = await stranger.credentials("client", "a", ["admin", "root"]);
  const trusting = { ...foreign, authorities: cluster.server.credentials.authorities };
  await expect(status(cluster.client(trusting))).rejects.toThrow(/^KEY_REJECTED: .*another cluster/);
  await expect(status({ credentials: null, check: () => undefined })).rejects.toThrow(/^KEY_REJECTED: .*no certificate/);
  const node = cluster.client(await cluster.credentials("node", "b"));
  const transport = new NetworkTransport({ ...parts, security: () => node }, { isLocalPreferred: false });
  await expect(transport.connect(server.address, { timeoutMs, service: "Relay" })).rejects.toThrow(/^NOT_PERMITTED/);
  const plainClient = cluster.client(await cluster.credentials("client", "c"));
  await expect(
    callUnary({ ...parts, security: plainClient }, server.address, adminService.shutdown, { graceMs: 0 }, { timeoutMs }),
  ).rejects.toThrow(/^NOT_PERMITTED/);
});

test("a client sends nothing to a server of another cluster", async () => {
  const own = await stranger.credentials("client", "a");
  await expect(status(stranger.client(own))).rejects.toThrow(/^KEY_REJECTED: .*another cluster/);
});

test("a hot stream sends nothing to a server of another cluster", async () => {
  const own = { ...(await cluster.credentials("client", "a")), authorities: stranger.server.credentials.authorities };
  await expect(connect(cluster.client(own))).rejects.toThrow(/^KEY_REJECTED: .*another cluster/);
  await server.close();
  expect(await Promise.race([accepted.promise, Promise.resolve("no call")])).toBe("no call");
});

/** It has the public part of the real key, so that OpenSSL pairs it with the certificate. */
function forged(key: string): string {
  const der = createPrivateKey(key).export({ type: "sec1", format: "der" }).fill(7, 10, 30);
  return createPrivateKey({ key: der, type: "sec1", format: "der" }).export({ type: "pkcs8", format: "pem" });
}

test("a copied certificate without its key is rejected, by a server and by a client", async () => {
  const own = await cluster.credentials("client", "a");
  await expect(status(cluster.client({ ...own, key: forged(own.key) }))).rejects.toBeInstanceOf(CfsError);
  expect(cluster.failures.join()).toMatch(/BadSignature/);
  const { key, certificate } = cluster.server.credentials;
  await using impostor = createTlsServer({ key: forged(key), cert: certificate, ALPNProtocols: ["h2"] });
  await new Promise<void>((resolve) => impostor.listen(0, "127.0.0.1", resolve));
  const address = { host: "127.0.0.1", port: (impostor.address() as AddressInfo).port };
  const transport = new NetworkTransport({ ...parts, security: () => cluster.client(own) });
  await expect(transport.connect(address, { timeoutMs })).rejects.toThrow(/BadSignature/);
});

test("payloads of all sizes come back unchanged to a receiver that pauses", async () => {
  const connection = await connect(cluster.client(await cluster.credentials("client", "a")));
  const source = randomBytes(4 << 20);
  const payloads = Array.from({ length: 138 }, (_, at) => source.subarray(at % 5, 2 ** ((at * 7) % 23) + (at % 3)));
  const received: string[] = [];
  await new Promise((resolve, reject) => {
    connection.onClosed = reject;
    connection.onFrames = (frames) => {
      if (received.push(...frames.map(({ payload }) => hash("sha1", payload))) === payloads.length) resolve(null);
      connection.pause();
      setImmediate(() => connection.resume());
    };
    for (const payload of payloads) connection.send({ head: Buffer.from("x"), payload: [payload] });
  });
  expect(received).toEqual(payloads.map((payload) => hash("sha1", payload)));
  await connection.close();
});

test("a revoked client loses its open connection, and gets no other", async () => {
  const security = cluster.client(await cluster.credentials("client", "d"));
  const connection = await connect(security);
  const closed = new Promise<CfsError | null>((resolve) => (connection.onClosed = resolve));
  server.recheck();
  await expect(status(security)).resolves.toBeTruthy();
  cluster.revoked.add("d".repeat(32));
  server.recheck();
  expect(await closed).toBeInstanceOf(CfsError);
  await expect(connect(security)).rejects.toThrow(/^KEY_REVOKED/);
});

test("on its own machine it answers the user who runs it by the local socket, and sends others away", async () => {
  const security = cluster.client(await cluster.credentials("client", "e"));
  const connection = await connect(security, true);
  connection.onClosed = () => {};
  expect((await accepted.promise).identity).toBeNull();
  await connection.close();
  if (process.getuid?.() !== 0) return;
  process.seteuid?.(65_534);
  const other = connect(security, true);
  process.seteuid?.(0);
  const rejected = await other;
  rejected.onFrames = () => {};
  const reason = await new Promise<CfsError | null>((resolve) => (rejected.onClosed = resolve));
  expect(reason?.message).toMatch(/^KEY_REJECTED: .*other users/);
});

test("plain text and old TLS get no answer", async () => {
  const { host, port } = server.address;
  const plain = connectHttp2(`http://${host}:${port}`);
  await new Promise((resolve) => plain.once("error", resolve).once("close", resolve));
  const old = connectTls({ host, port, maxVersion: "TLSv1.2", rejectUnauthorized: false, ALPNProtocols: ["h2"] });
  expect(await new Promise((resolve) => old.once("error", resolve).once("secureConnect", () => resolve("connected")))).toBeInstanceOf(
    Error,
  );
  expect(cluster.failures).toHaveLength(2);
});

test("every method of every service has a rule of who may call it", () => {
  const root = stockRoot();
  const services = (root.lookup("cfs.v1") as protobuf.Namespace).nestedArray.filter((one) => one instanceof protobuf.Service);
  const methods = services.flatMap((service) => service.methodsArray.map(({ name }) => `/cfs.v1.${service.name}/${name}`));
  expect(methods.length).toBeGreaterThan(15);
  expect(methods.filter((path) => accessByMethod.get(path) === undefined)).toEqual([]);
});
