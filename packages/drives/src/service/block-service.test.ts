/** What a node gives to a mount for a ticket, and what it does not. */
import { randomBytes } from "node:crypto";
import { CfsError, silentLogger } from "@cfs/core";
import { MemoryTransport } from "@cfs/rpc";
import { decodeBlocksReply, encodeBlocksRequest } from "@cfs/session";
import { MemoryIo, NodeContainers, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { BlockService } from "./block-service.ts";
import { Tickets } from "./tickets.ts";

const secret = randomBytes(32);

function ticketsAt(sec: number, key: Uint8Array | null = secret): Tickets {
  return new Tickets({ clock: { wallTime: () => ({ sec, nsec: 0 }) }, secret: () => key?.join() ?? null });
}

test("a ticket opens its own fragment, and nothing else does", async () => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const containers = new NodeContainers(io);
  await io.makeDirectory("/d");
  const drive = await containers.open("d", "/d");
  await drive.beginTerm(1);
  const fragment = io.pool.take(8192);
  const place = { ...(await drive.store(fragment.fill(1), 1)), driveId: "d", sizeBytes: 8192 };
  await drive.store(fragment.fill(2), 1);
  io.pool.give(fragment);
  const service = new BlockService({
    containers,
    inbox: { put: () => undefined },
    tickets: ticketsAt(10_000),
    pool: io.pool,
    logger: silentLogger,
  });
  const transport = new MemoryTransport();
  const listener = await transport.listen({ host: "node", port: 1 }, (accepted) => service.accept(accepted));
  const connection = await transport.connect(listener.address, { timeoutMs: 10_000 });
  const read = (ticket: Uint8Array, offsetBytes = 4096, lengthBytes = 4096): Promise<string> =>
    new Promise((resolve) => {
      connection.onFrames = (frames) => {
        for (const { head, payload } of frames) {
          const { errno, text } = decodeBlocksReply(head);
          resolve(errno === 0 ? `${payload.length} times ${[...new Set(payload)].join()}` : CfsError.fromErrno(errno, text).code);
        }
      };
      connection.send({ head: encodeBlocksRequest({ id: 1, ticket, offsetBytes, lengthBytes }), payload: [] });
    });

  const good = ticketsAt(10_000 - 3600).issue(place);
  expect(await read(good)).toBe("4096 times 1");
  for (const [offset, length] of [
    [4096, 8192],
    [8192, 4096],
    [1, 4096],
    [0, 0],
  ])
    expect(await read(good, offset, length)).toBe("ACCESS_DENIED");
  const changed = [...good.keys()].flatMap((at) => [good.with(at, (good[at] ?? 0) ^ 1), good.subarray(0, at)]);
  const others = [ticketsAt(10_000, randomBytes(32)), ticketsAt(10_000, null), ticketsAt(0)].map((tickets) => tickets.issue(place));
  for (const ticket of [...changed, ...others]) expect(await read(ticket)).toBe("ACCESS_DENIED");

  connection.send({ head: Buffer.from([0xff]), payload: [] });
  await new Promise((resolve) => (connection.onClosed = resolve));
  await listener.close();
  io.pool.assertNoLeak();
});
