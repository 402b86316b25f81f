/** Clients that are slow, stop halfway or hold connections. A test moves the server's clock. */
import { connect, type Socket } from "node:net";
import { CopyObjectCommand } from "@aws-sdk/client-s3";
import { ManualClock } from "@cfs/core/testing";
import { assert, expect, onTestFinished, test, vi } from "vitest";
import { MapService } from "../testing/map-service.ts";
import type { RawRequest } from "../testing/signed-requests.ts";
import { TestGateway } from "../testing/test-gateway.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { keepAliveMs, pipelinedMax, senderHeldBytesMax, xmlBytesMax } from "./limits.ts";
import type { Operation, S3Response, StreamedBody } from "./operation.ts";
import { S3Error } from "./s3-error.ts";

const until = (check: () => void): Promise<void> => vi.waitFor(check, { timeout: 20_000, interval: 2 });

class Line {
  readonly socket: Socket;
  text = "";

  constructor(gateway: TestGateway) {
    this.socket = connect(gateway.server.port, "127.0.0.1");
    this.socket.on("data", (bytes: Buffer) => (this.text += bytes.toString("latin1")));
    this.socket.on("error", ({ message }) => (this.text += message));
    onTestFinished(() => void this.socket.destroy());
  }

  sees(text: string): Promise<void> {
    return until(() => assert.include(this.text, text));
  }

  closes(): Promise<void> {
    return until(() => assert.isTrue(this.socket.destroyed));
  }
}

async function headOf(gateway: TestGateway, raw: RawRequest): Promise<string> {
  const wire = await gateway.sign({ ...raw, headers: { "x-amz-content-sha256": "UNSIGNED-PAYLOAD", ...raw.headers } });
  const lines = Object.entries(wire.headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return `${wire.method} ${wire.url} HTTP/1.1\r\n${lines.join("")}\r\n`;
}

async function start(...others: Operation[]): Promise<{ gateway: TestGateway; service: MapService; clock: ManualClock }> {
  const [service, clock] = [new MapService(others), new ManualClock()];
  const gateway = await TestGateway.start({ service: () => service, clock, server: { connectionsMax: 3 } });
  onTestFinished(() => gateway[Symbol.asyncDispose]());
  return { gateway, service, clock };
}

/** Returns when the server waits for the 4 bytes of its body. */
async function beginPut(gateway: TestGateway, path = "/b/k"): Promise<Line> {
  const line = new Line(gateway);
  line.socket.write(await headOf(gateway, { method: "PUT", path, headers: { "content-length": "4", expect: "100-continue" } }));
  await line.sees("100 Continue");
  return line;
}

function streaming(sizeBytes: number, send: StreamedBody["send"]): Operation & { readonly close: () => void } {
  const close = vi.fn<() => void>();
  return { name: "GetObject", close, handle: () => ({ body: { sizeBytes, send, close } }) };
}

test("a client that waits is asked for its body only if the request is admitted", async () => {
  const { gateway, service } = await start();
  const refused = new Line(gateway);
  refused.socket.write("PUT /b/k HTTP/1.1\r\nhost: h\r\ncontent-length: 4\r\nexpect: 100-continue\r\n\r\n");
  await refused.closes();
  expect(refused.text).toMatch(/^HTTP\/1.1 403/);
  const line = await beginPut(gateway);
  line.socket.write("data");
  await line.sees("200 OK");
  expect(service.textOf("b/k")).toBe("data");
  line.socket.write(await headOf(gateway, { method: "PUT", path: "/b/k" }));
  await line.sees("MissingContentLength");
  line.socket.write(
    `${await headOf(gateway, { method: "PUT", path: "/b/k", headers: { "content-length": "3", connection: "upgrade", upgrade: "h2c" } })}new`,
  );
  await until(() => expect(service.textOf("b/k")).toBe("new"));
});

test("a body that breaks off or trickles stores nothing", async () => {
  const { gateway, service, clock } = await start();
  (await beginPut(gateway)).socket.end("da");
  await until(() => expect(gateway.answers).toMatchObject([{ code: "IncompleteBody" }]));
  const slow = await beginPut(gateway);
  const timers = vi.spyOn(clock, "after");
  clock.advance(20_000);
  slow.socket.write("d");
  await until(() => expect(timers).toHaveBeenCalledWith(10_000, expect.anything()));
  clock.advance(10_000);
  await slow.sees("RequestTimeout");
  await slow.closes();
  expect(service.objects.size).toBe(0);
});

test("the time that an operation takes does not count against its client", async () => {
  const clock = new ManualClock();
  const slow: Operation = {
    name: "PutObject",
    handle: async ({ body }) => ({ body: `got ${(await body.pour(() => clock.advance(100_000))).sizeBytes}` }),
  };
  await using gateway = await TestGateway.start({ service: () => new MapService([slow]), clock });
  expect((await gateway.send({ method: "PUT", path: "/b/k", body: Buffer.alloc(3_000_000) })).text).toBe("got 3000000");
});

test("the body of a refused request is discarded, but not forever", async () => {
  const { gateway, clock } = await start();
  const line = new Line(gateway);
  const head = "PUT /b/k HTTP/1.1\r\nhost: h\r\ncontent-length: 3000000\r\n\r\n";
  line.socket.write(head + "a".repeat(3_000_000) + (await headOf(gateway, { path: "/b/none" })) + head);
  await line.sees("NoSuchKey");
  await until(() => expect(gateway.answers.map(({ status }) => status)).toEqual([403, 404, 403]));
  await until(() => {
    clock.advance(1000);
    expect(line.socket.destroyed).toBe(true);
  });
});

test("a client that reads nothing stops the source, and all its buffers come back", async () => {
  const piece = Buffer.alloc(2 ** 20);
  let [lentCount, returnedCount] = [0, 0];
  const endless = streaming(2 ** 40, async (write) => {
    for (;;) {
      lentCount++;
      await write(piece, () => void returnedCount++);
    }
  });
  const { gateway, clock } = await start(endless);
  const line = new Line(gateway);
  line.socket.pause().write(await headOf(gateway, { path: "/b/k" }));
  await until(() => expect(lentCount).toBeGreaterThan(0));
  await until(() => {
    clock.advance(60_000);
    expect(gateway.server.connectionCount).toBe(0);
  });
  expect(lentCount).toBeLessThan(200);
  expect(returnedCount).toBe(lentCount);
  expect(endless.close).toHaveBeenCalledOnce();
});

test("a failing source gives an error before its first byte, and breaks the connection after it", async () => {
  let isEarly = true;
  const failing = streaming(8, async (write) => {
    if (!isEarly) await write(Buffer.from("half"));
    throw new S3Error("ServiceUnavailable", "The server is away.");
  });
  const { gateway } = await start(failing);
  expect((await gateway.send({ path: "/b/k" })).code).toBe("ServiceUnavailable");
  isEarly = false;
  await expect(gateway.send({ path: "/b/k" })).rejects.toThrow(/aborted|hang up|ECONNRESET/);
  expect(failing.close).toHaveBeenCalledTimes(2);
});

test("idle connections give way to new ones, and working ones do not", async () => {
  const { gateway, service } = await start();
  const working = [await beginPut(gateway, "/b/0")];
  const idle = [new Line(gateway), new Line(gateway)];
  await until(() => expect(gateway.server.connectionCount).toBe(3));
  working.push(await beginPut(gateway, "/b/1"), await beginPut(gateway, "/b/2"));
  for (const line of [...idle, new Line(gateway)]) await line.closes();
  for (const line of working) line.socket.write("data");
  await until(() => expect(service.objects.size).toBe(3));
});

test("requests on one connection run in order, and their queue has a limit", async () => {
  const { gateway } = await start();
  const line = new Line(gateway);
  const get = await headOf(gateway, { path: "/b/k" });
  line.socket.write(`${await headOf(gateway, { method: "PUT", path: "/b/k", headers: { "content-length": "6" } })}stored${get}`);
  await line.sees("stored");
  line.socket.write(get.repeat(2 * pipelinedMax));
  await line.closes();
  expect(gateway.answers.length).toBeLessThan(pipelinedMax);
});

test("closing lets a request end, and breaks one that takes too long", async () => {
  const { gateway, clock } = await start();
  const [quick, slow] = [await beginPut(gateway), await beginPut(gateway)];
  const closed = gateway.server.close(5000);
  quick.socket.write("data");
  await quick.sees("connection: close");
  clock.advance(5000);
  await closed;
  await slow.closes();
  expect(gateway.answers.map(({ code }) => code)).toEqual([null, "IncompleteBody"]);
});

test("a key with many slow XML bodies takes only its share of the memory, and gets it back", async () => {
  const read: Operation = { name: "DeleteObjects", handle: ({ body }) => body.bytes().then(() => ({})) };
  await using gateway = await TestGateway.start({ service: () => new MapService([read]), clock: new ManualClock() });
  const raw = { method: "POST", path: "/box", query: { delete: "" } };
  const head = await headOf(gateway, { ...raw, headers: { "content-length": String(xmlBytesMax) } });
  const lines = Array.from({ length: senderHeldBytesMax / xmlBytesMax + 1 }, () => new Line(gateway));
  const body = Buffer.alloc(xmlBytesMax);
  for (const { socket } of lines) for (const piece of [head, body.subarray(1)]) socket.write(piece);
  await until(() => assert.include(lines.map(({ text }) => text).join(), "SlowDown"));
  expect((await gateway.send({ ...raw, body }, gateway.addKey())).status).toBe(200);
  for (const { socket } of lines) socket.destroy();
  await until(() => assert.equal(gateway.server.connectionCount, 0));
  expect((await gateway.send({ ...raw, body })).status).toBe(200);
});

test("a slow copy sends white space, and the SDK then finds its result or its error", async () => {
  const running: PromiseWithResolvers<S3Response>[] = [];
  const handle = (): Promise<S3Response> => {
    const answer = Promise.withResolvers<S3Response>();
    running.push(answer);
    return answer.promise;
  };
  const { gateway, clock } = await start({ name: "CopyObject", headers: ["x-amz-copy-source"], handle });
  // The gateway closes only when its operations have ended.
  onTestFinished(() => {
    for (const { reject } of running) reject(new S3Error("InternalError", "The test has ended."));
  });
  const begun = async (count: number): Promise<void> => {
    await until(() => assert.lengthOf(running, count));
    clock.advance(keepAliveMs);
  };
  const result = xmlResponse("CopyObjectResult", { ETag: "tag" });
  const line = new Line(gateway);
  line.socket.write(await headOf(gateway, { method: "PUT", path: "/b/k", headers: { "x-amz-copy-source": "b/s" } }));
  await begun(1);
  await line.sees("?>");
  clock.advance(keepAliveMs);
  await line.sees("\r\n1\r\n \r\n");
  running[0]?.resolve(result);
  await line.sees("</CopyObjectResult>\r\n0\r\n\r\n");
  expect(line.text.match(/HTTP\/1.1 \d+|<\?xml/g)).toEqual(["HTTP/1.1 200", "<?xml"]);

  const copy = (): Promise<unknown> => gateway.clientOf({}).send(new CopyObjectCommand({ Bucket: "b", Key: "k", CopySource: "b/s" }));
  const copied = copy();
  await begun(2);
  running[1]?.resolve(result);
  expect(await copied).toMatchObject({ CopyObjectResult: { ETag: "tag" } });
  const failed = copy();
  await begun(3);
  running[2]?.reject(new S3Error("QuotaExceeded", "Full."));
  await expect(failed).rejects.toMatchObject({ name: "QuotaExceeded" });
});
