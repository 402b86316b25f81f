/** Who gets the session, and what the log says of the others. */
import { inodeNumber, jsonLogger } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { encodeClientMessage, sessionVersion } from "@cfs/session";
import { MemoryTransport } from "@cfs/rpc";
import type { Connection } from "@cfs/rpc";
import { expect, test, vi } from "vitest";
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

test("a report of a dead mount that waits in a new connection is taken", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const died = { head: encodeClientMessage({ type: "died", clientId: "a".repeat(32) as ClientId }), payload: new Uint8Array(0) };
  const close = vi.fn<() => Promise<void>>(() => Promise.resolve());
  const send = vi.fn<Connection["send"]>();
  const connection = Object.defineProperty({ identity: null, peer: "mount", close, send, flush: vi.fn<() => void>() }, "onFrames", {
    set(handler: Connection["onFrames"]) {
      handler([died]);
    },
  });
  bed.engine.sessions.accept(connection as unknown as Connection);
  await expect.poll(() => close).toHaveBeenCalled();
  expect(send).not.toHaveBeenCalled();
});

test("a mount has more locks and open files than one frame holds", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { sharing } = bed.engine;
  const client = await bed.connect();
  const openFiles = Array.from({ length: 140_000 }, (_, at) => inodeNumber(2 ** 35 + at, 1));
  const areOpen = (): boolean => openFiles.every((ino) => sharing.heirOf(ino, "0".repeat(32) as ClientId) !== null);
  const lock = { ino: inodeNumber(2 ** 35, 1), kind: "range", type: "write", owner: "0".repeat(16), pid: 1 } as const;
  for (let first = 2 ** 50; first < 2 ** 50 + 50_000; first += 1_000)
    await Promise.all(
      Array.from({ length: 500 }, (_, at) => client.lock({ ...lock, begin: BigInt(first + 2 * at), end: BigInt(first + 2 * at) }, false)),
    );
  Object.assign(client.listener ?? {}, { claim: () => ({ leases: [], openFiles }) });

  bed.cut();
  bed.heal();
  await expect.poll(areOpen, { timeout: 20_000 }).toBe(true);
  expect([...sharing.locks.held()]).toHaveLength(25_000);
  expect(bed.rejections).toEqual([]);
});
