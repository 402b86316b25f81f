/** Rebuilds of wide segments between nodes in memory, with the bytes that each node receives. */
import { createHash } from "node:crypto";
import type { RebuildRequest, SumReply } from "@cfs/api";
import { CfsError, silentLogger as logger, systemClock } from "@cfs/core";
import { NodeBed } from "@cfs/drives/testing";
import type { Connection } from "@cfs/rpc";
import { LocalDrive, NativePacker } from "@cfs/storage";
import { expect, onTestFinished, test } from "vitest";
import { Rebuilder } from "./rebuilder.ts";
import type { RebuilderParts } from "./rebuilder.ts";

const [clusterId, id] = ["00112233445566778899aabbccddeeff", "a".repeat(32)];

function counting(connection: Connection, count: (bytes: number) => void): Connection {
  const counted = { send: connection.send.bind(connection), close: () => connection.close(), queuedBytes: 0 } as Connection;
  connection.onClosed = (reason) => counted.onClosed?.(reason);
  connection.onFrames = (frames) => {
    for (const { head, payload } of frames) count(head.length + payload.length);
    counted.onFrames?.(frames);
  };
  return counted;
}

/** Node n has fragment n, and one more node has none. */
async function start(k: number, m: number, { shareBytes = 64 << 10, damaged = [] as number[], frozen = -1 } = {}) {
  const beds = await Promise.all(Array.from({ length: k + m + 1 }, () => NodeBed.start({ driveIds: [id] })));
  const received = beds.map(() => 0);
  const faults = new Map<number, (reply: SumReply) => unknown>();
  const nodes = beds.map((bed, self): Rebuilder => {
    const count = (bytes: number): void => void (received[self] += bytes);
    return new Rebuilder({
      ...{ io: bed.io, own: bed as unknown as RebuilderParts["own"], clock: systemClock(), logger, clusterId, self },
      connectDrives: async (node, signal) =>
        node === frozen
          ? new Promise((_, reject) => signal.addEventListener("abort", reject))
          : counting(await beds[node].transport.connect(beds[node].address, { timeoutMs: 2_000, signal }), count),
      async sumAt(node, request) {
        const reply = await nodes[node].sum(request);
        faults.get(node)?.(reply);
        count(reply.sum.length);
        return reply;
      },
    });
  });
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.close()));
    await Promise.all(beds.map((bed) => bed[Symbol.asyncDispose]()));
  });
  const noise = createHash("shake128", { outputLength: shareBytes + k }).digest();
  const pieces = beds
    .slice(0, k)
    .map((_, at) => ({ views: [noise.subarray(at, at + shareBytes)], lengthBytes: shareBytes, ino: 9, offsetBytes: 0 }));
  const { fragments, fragmentBytes } = await new NativePacker(beds[0].io.pool, clusterId).pack(pieces, {
    id: 7,
    generation: 1,
    k,
    m,
    isLarge: true,
  });
  const sizeBytes = fragmentBytes + 4096;
  const wholeOf = (index: number): Uint8Array => fragments.subarray(index * sizeBytes, (index + 1) * sizeBytes);
  const local = await Promise.all(
    beds.map((bed, index) => LocalDrive.open(bed.containers.get(id) ?? expect.unreachable(), { index, node: index, term: 1 })),
  );
  const put = (index: number): ReturnType<LocalDrive["store"]> => {
    const copy = beds[index].io.pool.take(sizeBytes);
    copy.set(wholeOf(index));
    if (damaged.includes(index)) copy[sizeBytes - 1] ^= 1;
    return local[index].store(copy).finally(() => beds[index].io.pool.give(copy));
  };
  const places = await Promise.all(beds.slice(1).map((_, index) => put(index)));
  const requestOf = (fragment: number, to = k + m, lost = [fragment]): RebuildRequest => {
    const drives = beds.map((_, index) => ({ index, id, node: index })).filter(({ index }) => index === to || !lost.includes(index));
    return { term: 1, segment: 7, generation: 1, k, fragmentBytes, places, fragment, to, drives };
  };
  /** Returns how many fragments the busiest node has received. */
  const rebuild = async (...what: Parameters<typeof requestOf>): Promise<number> => {
    const request = requestOf(...what);
    received.fill(0);
    const [place, { pool }] = [await nodes[request.to].rebuild(request), beds[request.to].io];
    const stored = pool.take(sizeBytes);
    await local[request.to].read(place, 0, stored);
    expect(Buffer.compare(stored, wholeOf(request.fragment))).toBe(0);
    pool.give(stored);
    return Math.max(...received) / sizeBytes;
  };
  return { beds, nodes, faults, requestOf, rebuild };
}

test.each([
  [4, 2, 4],
  [8, 2, 8],
  [16, 3, 4],
  [32, 8, 6],
])("to rebuild a fragment of %i+%i, the busiest node receives %i, and one for a move", async (k, m, count) => {
  const { rebuild } = await start(k, m);
  for (const fragment of [0, k - 1, k + m - 1]) expect(await rebuild(fragment)).toBeCloseTo(count, 1);
  expect(await rebuild(1, k + m, [])).toBeCloseTo(1, 1);
});

test("other nodes replace helpers that fail or whose sums are damaged, also without parity left", async () => {
  const { rebuild, faults } = await start(16, 3);
  faults.set(0, ({ sum }) => (sum[5_000] ^= 1));
  for (const node of [4, 5, 6, 7])
    faults.set(node, () => {
      throw new CfsError("TIMED_OUT", "no answer");
    });
  expect(await rebuild(18, 19, [16, 17, 18])).toBeCloseTo(8, 1);
});

test("other sources replace damaged ones, as long as k are left", async () => {
  const { rebuild } = await start(16, 3, { damaged: [1, 7] });
  expect(await rebuild(0)).toBeLessThan(8);
  expect(await rebuild(1, 19, [])).toBeLessThan(8.1);
  await expect(rebuild(0, 19, [0, 2])).rejects.toThrow("only 15 of the 16");
});

test("a helper refuses an old term and impossible requests", async () => {
  const { rebuild, nodes, requestOf } = await start(9, 3);
  const [request, summands] = [{ ...requestOf(0), drives: [] }, [{ fragment: 1, weight: 1 }]];
  for (const odd of [
    { rebuild: null },
    { summands: [] },
    { summands: [{ fragment: 12, weight: 1 }] },
    { rebuild: { ...request, fragmentBytes: 5 } },
  ])
    await expect(nodes[1].sum({ rebuild: request, summands, ...odd })).rejects.toMatchObject({ code: "INVALID" });
  await nodes[1].sum({ rebuild: { ...request, term: 2 }, summands });
  await expect(rebuild(0)).rejects.toMatchObject({ code: "STALE_HANDLE" });
});

test("helpers of each other rebuild at once, and no pool runs out", async () => {
  const { rebuild, beds } = await start(9, 3, { shareBytes: 1 << 20 });
  await Promise.all(Array.from({ length: 10 }, (_, at) => rebuild(at % 2, at % 2)));
  expect(beds.filter(({ io }) => io.pool.statistics.exhaustedCount > 0)).toHaveLength(0);
});

test("a rebuild does without a source that never answers", async () => {
  const { rebuild } = await start(4, 2, { frozen: 1 });
  expect(await rebuild(0)).toBeLessThan(5);
});
