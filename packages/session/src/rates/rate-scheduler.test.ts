/** Limits and weights on a simulated clock, with several nodes and one book. */
import { silentLogger } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Connection, Frame } from "@cfs/rpc";
import { expect, test, vi } from "vitest";
import { decodeServerMessage, encodeServerMessage } from "../format/server-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import { decodeClientMessage, encodeClientMessage, sessionVersion } from "../format/session-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import { PacedConnection } from "./paced-connection.ts";
import { RateBook } from "./rate-book.ts";
import type { RateRule } from "./rate-rules.ts";
import { RateScheduler } from "./rate-scheduler.ts";

const mib = 1 << 20;
const nothing = (): void => undefined;

function cluster(nodeCount: number, ...wanted: readonly Partial<RateRule>[]) {
  const rules = wanted.map((rule) => ({ key: "a", bytesPerSecond: 0, operationsPerSecond: 0, weight: 0, latencyTargetMs: 0, ...rule }));
  const clock = new ManualClock();
  const book = new RateBook(clock);
  const nodes = Array.from(
    { length: nodeCount },
    (_, node) => new RateScheduler({ nodeCount, clock, logger: silentLogger, settle: async (uses) => book.settle(node, uses) }),
  );
  for (const part of [book, ...nodes]) part.setRules(rules);
  const run = async (ms: number, eachMs = nothing): Promise<void> => {
    for (let at = 0; at < ms; at++) {
      clock.advance(1);
      eachMs();
      for (let turn = 0; turn < 4; turn++) await Promise.resolve();
    }
  };
  return { clock, book, nodes, first: nodes[0] as RateScheduler, run };
}

/** Keeps 64 jobs of 1 MiB on their way. `serve` ends one. */
function flood(node: RateScheduler, key: string, serve: (done: () => void) => void) {
  const result = { flow: node.open([key]), count: 0 };
  const next = (): void => node.add(result.flow, { bytes: mib, operations: 1, loadBytes: mib, isTimed: true, begin });
  const begin = (done: () => void): void =>
    serve(() => {
      done();
      result.count++;
      next();
    });
  for (let count = 0; count < 64; count++) next();
  return result;
}

test.each([
  [1, 1, { bytesPerSecond: 50 * mib }],
  [6, 1, { bytesPerSecond: 50 * mib }],
  [6, 6, { bytesPerSecond: 50 * mib }],
  [6, 3, { operationsPerSecond: 50 }],
])("of %i nodes, %i busy ones share the limit %o", async (nodeCount, busyCount, rule) => {
  const { clock, nodes, run } = cluster(nodeCount, rule);
  const floods = nodes.slice(0, busyCount).flatMap((node) => [0, 1].map(() => flood(node, "a", (done) => clock.after(3, done))));
  await run(10_000);
  const counts = floods.map(({ count }) => count);
  expect(counts.reduce((sum, count) => sum + count) / 500).toBeCloseTo(1, 1);
  expect(Math.min(...counts) / Math.max(...counts)).toBeGreaterThan(0.7);
});

test("urgent work passes a limit only by a bounded debt", async () => {
  const { clock, first, run } = cluster(1, { bytesPerSecond: 10 * mib });
  const one = flood(first, "a", (done) => clock.after(3, done));
  await run(50, () => first.hurry(one.flow));
  expect(one.count).toBeGreaterThan(20);
  await run(9_950, () => first.hurry(one.flow));
  expect(one.count).toBeLessThan(130);
});

test("weights divide a busy node, and the book names who misses a target", async () => {
  const { book, first, run } = cluster(1, { weight: 300, latencyTargetMs: 1_000 }, { key: "b", latencyTargetMs: 10 });
  const drive: (() => void)[] = [];
  const [a, b] = ["a", "b"].map((key) => flood(first, key, (done) => drive.push(done)));
  await run(5_000, () => drive.shift()?.());
  expect((a?.count ?? 0) / (b?.count ?? 0)).toBeCloseTo(3, 0);
  expect((a?.count ?? 0) + (b?.count ?? 0)).toBe(5_000);
  expect(book.figures.map(({ missesTarget }) => missesTarget)).toEqual([false, true]);
});

/** A mount with a limit of 1 MiB a second, for whose leases somebody waits. */
function limitedMount() {
  const { clock, first: scheduler, run } = cluster(1, { bytesPerSecond: mib });
  const [sent, taken]: [ServerMessage[], string[]] = [[], []];
  const inner = { identity: null, send: ({ head }: Frame) => sent.push(decodeServerMessage(head)) } as unknown as Connection;
  const waits = { isWaitedFor: () => true };
  const sharing = { leases: waits, rangeLeases: waits, delegations: waits, locks: waits };
  const hooks = { hurryElsewhere: vi.fn<() => void>(), onHello: nothing, onEnded: nothing, pool: { release: nothing } };
  const paced = new PacedConnection({ scheduler, clock, sharing, keysOf: () => ["a"], ...hooks }, inner);
  paced.onFrames = (frames) => taken.push(...frames.map(({ head }) => decodeClientMessage(head).type));
  const say = (message: ClientMessage): void => inner.onFrames([{ head: encodeClientMessage(message), payload: new Uint8Array(0) }]);
  const ask = (id: number, kind: "read" | "plan"): void =>
    say({ type: "request", id, request: { kind, ino: 1 as never, offsetBytes: 0, lengthBytes: mib } });
  const mount = { host: "", mountpoint: "", isAlone: false, isReturning: false, durableSeq: 0, epoch: 0 };
  say({ type: "hello", version: sessionVersion, clientId: "a".repeat(32) as ClientId, ...mount });
  return { paced, hooks, sent, taken, say, ask, run };
}

test("a release does not wait behind the work that a limit holds back", async () => {
  const { taken, say, ask, run } = limitedMount();
  for (const id of [1, 2, 3]) ask(id, "read");
  await run(10);
  expect(taken.splice(0)).toEqual(["hello", "request"]);
  say({ type: "release", lease: { key: 4, mode: "none", number: 1 }, openFiles: [] });
  await run(1);
  expect(taken).toEqual(["request", "request", "release"]);
});

test("a limited mount gets no plan, its pings pass, and a recall lifts the limit until the release", async () => {
  const { paced, hooks, sent, taken, say, ask, run } = limitedMount();
  ask(1, "plan");
  const plan = { kind: "plan", ino: 1 as never, offsetBytes: 0, lengthBytes: mib } as const;
  say({ type: "request", id: 9, request: { kind: "view", cut: 1, request: plan } });
  expect(sent).toMatchObject([1, 9].map((id) => ({ type: "reply", id, errno: 0 })));
  for (const id of [2, 3, 4]) ask(id, "read");
  say({ type: "ping", sentMs: 1 });
  await run(100);
  expect(taken.splice(0)).toEqual(["hello", "request", "ping"]);
  const lease = { key: 4 as never, mode: "read", number: 1 } as const;
  paced.send({ head: encodeServerMessage({ type: "recall", lease }), payload: [] });
  await run(20);
  expect(taken.splice(0)).toEqual(["request", "request"]);
  // The release may wait in the mount, for its commands on other nodes.
  expect(hooks.hurryElsewhere).toHaveBeenCalled();
  say({ type: "release", lease, openFiles: [] });
  ask(5, "read");
  await run(2_000);
  expect(taken.splice(0)).toEqual(["release"]);
  await run(1_000);
  expect(taken).toEqual(["request"]);
});
