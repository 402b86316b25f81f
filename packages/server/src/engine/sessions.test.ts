/** Who gets the session, and what the log says of the others. */
import { jsonLogger } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { encodeClientMessage, sessionVersion } from "@cfs/session";
import { MemoryTransport } from "@cfs/rpc";
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const address = { host: "server", port: 1 };

test("a mount that tries again and again, while another one has its place, is in the log once", async () => {
  const lines: string[] = [];
  await using bed = await EngineBed.start({ driveCount: 1, logger: jsonLogger((line) => lines.push(line), "warn") });
  const transport = new MemoryTransport();
  const listener = await transport.listen(address, (connection) => bed.engine.sessions.accept(connection));
  const mount = async (name: string): Promise<{ readonly closed: Promise<void> }> => {
    const connection = await transport.connect(address, { timeoutMs: 1000 });
    const clientId = name.repeat(32) as ClientId;
    const hello = {
      type: "hello",
      version: sessionVersion,
      clientId,
      durableSeq: 0,
      isReturning: false,
      host: "host",
      mountpoint: name,
      isAlone: true,
      epoch: 0,
    } as const;
    connection.onFrames = () => undefined;
    const closed = new Promise<void>((resolve) => (connection.onClosed = () => resolve()));
    connection.send({ head: encodeClientMessage(hello), payload: [] });
    connection.flush();
    return { closed };
  };
  await mount("a");
  for (let count = 0; count < 3; count++) await (await mount("b")).closed;
  expect(lines).toEqual([expect.stringContaining("host:a has mounted this file system")]);
  await listener.close();
});
