import { silentLogger, systemRandom } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { decodeClientMessage, encodeClientMessage, sessionVersion, sessionVersionMin } from "../format/session-format.ts";
import type { Hello } from "../format/session-format.ts";
import { newChildSession } from "../format/child-sessions.ts";
import { keepMsDefault, Suspensions } from "./suspensions.ts";

function received(clientId: ClientId, isRepeatable: boolean): Hello {
  const fields = { version: sessionVersion, durableSeq: 0, isReturning: false, host: "h", mountpoint: "/m", isAlone: false, epoch: 0 };
  return decodeClientMessage(encodeClientMessage({ type: "hello", clientId, isRepeatable, ...fields })) as Hello;
}

test("the session of a client whose users repeat their work ends after a minute, and that of a mount stays", async () => {
  // A new coordinator has had no hello of the child.
  const [mount, gateway, child] = ["a".repeat(32) as ClientId, "b".repeat(32) as ClientId, newChildSession(systemRandom())];
  const away = [mount, gateway, child].map((clientId) => ({ clientId, hello: received(clientId, clientId === gateway) }));
  const clock = new ManualClock();
  const suspension = { sinceSec: clock.wallTime().sec, host: "h", mountpoint: "/m", takenLocks: [] };
  const shards = { list: [{ state: { session: () => ({ suspension }) } }] } as never;
  const end = vi.fn<(clientId: ClientId, why: string) => void>();
  const suspensions = new Suspensions({
    shards,
    others: { map: {} } as never,
    clock,
    logger: silentLogger,
    keepMs: keepMsDefault,
    away: () => away,
    end,
  });
  await suspensions.suspend(gateway, suspension);
  clock.advance(60_000);
  await suspensions.close();
  expect(end.mock.calls).toEqual([gateway, child].map((id) => [id, expect.stringContaining("no changes to bring") as string]));
});

test("beside a dark shard, a mount that cannot redo late changes is spared while it keeps asking", () => {
  const [clientId, clock] = ["a".repeat(32) as ClientId, new ManualClock()];
  const cluster = { shards: { list: [{ state: { session: () => ({}) } }] } as never, others: { map: { dark: [1] } } as never };
  const suspensions = new Suspensions({ ...cluster, clock, logger: silentLogger, keepMs: 1, away: () => [], end: () => undefined });
  suspensions.mustNotNeedAllShards({ clientId, version: sessionVersion });
  expect(suspensions.isSpared(clientId)).toBe(false);
  for (let round = 0; round < 3; round++) {
    expect(() => suspensions.mustNotNeedAllShards({ clientId, version: sessionVersionMin })).toThrow("needs all");
    clock.advance(20_000);
    expect(suspensions.isSpared(clientId)).toBe(true);
  }
  clock.advance(10_000);
  expect(suspensions.isSpared(clientId)).toBe(false);
});

test("a session that is no longer spared takes no memory", () => {
  const clock = new ManualClock();
  const cluster = { shards: { list: [{ state: { session: () => ({}) } }] } as never, others: { map: {} } as never };
  const suspensions = new Suspensions({ ...cluster, clock, logger: silentLogger, keepMs: 1, away: () => [], end: () => undefined });
  const [gone, staying] = ["a".repeat(32) as ClientId, "b".repeat(32) as ClientId];
  const set = vi.spyOn(Map.prototype, "set");
  for (const clientId of [staying, gone]) suspensions.putOff(clientId);
  const spared = set.mock.contexts[set.mock.calls.findIndex(([key]) => key === gone)] as Map<ClientId, number>;
  set.mockRestore();
  for (let round = 0; round < 2; round++) {
    clock.advance(2_000);
    suspensions.putOff(staying);
  }
  expect([...spared.keys()]).toEqual([staying]);
});
