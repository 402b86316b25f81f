/** A call does not wait for a node that is known to be away. */
import { once } from "node:events";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { systemClock } from "@cfs/core";
import { expect, onTestFinished, test } from "vitest";
import { NodeCalls } from "./node-calls.ts";

test("a drop fails the calls to a silent node, and the next call connects again", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  server.on("stream", (stream) => stream.on("error", () => undefined));
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const calls = new NodeCalls({ clock: systemClock(), security: () => null, addressOf: () => `127.0.0.1:${port}` });
  onTestFinished(() => calls.close().then(() => void server.close()));
  const method = { path: "/test/Wait", request: { encode: () => new Uint8Array(0) } };
  for (let count = 0; count < 2; count++) {
    const call = calls.call(2, method as never, null, 600_000);
    await once(server, "stream");
    calls.drop(2);
    await expect(call).rejects.toMatchObject({ code: "UNREACHABLE" });
  }
});
