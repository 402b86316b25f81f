/** Mounts that spend their credit in any order stay inside the limit, and are never barred. */
import type { ClientId } from "@cfs/core";
import type { Amount, Quota } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { QuotaLedger } from "./quota-ledger.ts";

const limitBytes = 100 << 20;
const none = { hard: 0, soft: 0, overSinceSec: 0 };
const quota: Quota = { kind: "user", id: 1, bytes: { ...none, hard: limitBytes }, inodes: none, graceSec: 10 };
const amount = (bytes: number): Amount => ({ bytes, inodes: 0 });
const moves = fc.array(fc.tuple(fc.nat(3), fc.nat(7), fc.integer({ min: 1, max: 20 << 20 })), { minLength: 100, maxLength: 300 });

test("one mount never exceeds the limit, and several by at most 1 %", () => {
  let fullCount = 0;
  const property = fc.property(fc.integer({ min: 1, max: 8 }), moves, (mountCount, all) => {
    const ledger = new QuotaLedger(quota);
    const mounts = Array.from({ length: mountCount }, () => ({ left: 0, pending: 0 }));
    const now = { sec: 1, monotonicMs: 0 };
    for (const [what, who, bytes] of all) {
      const mount = mounts[who % mountCount] ?? expect.unreachable();
      if (what === 0) [ledger.used, mount.pending] = [amount(ledger.used.bytes + mount.pending), 0];
      else if (mount.left >= bytes) [mount.left, mount.pending] = [mount.left - bytes, mount.pending + bytes];
      else {
        const wish = { ...quota, need: amount(bytes), pending: amount(mount.pending), left: amount(mount.left), wantsMore: true };
        const { credit, isFull } = ledger.answer(String(who % mountCount) as ClientId, wish, now);
        mount.left = credit.bytes;
        fullCount += Number(isFull);
        expect(isFull).toBe(ledger.used.bytes + bytes > limitBytes);
      }
      const reachable = mounts.reduce((sum, { left, pending }) => sum + left + pending, ledger.used.bytes);
      expect(reachable).toBeLessThanOrEqual(mountCount === 1 ? limitBytes : 1.01 * limitBytes);
    }
  });
  fc.assert(property, { numRuns: 40 });
  expect(fullCount).toBeGreaterThan(0);
});

test("a limit below the usage bars nobody, but growth far beyond it does", () => {
  const ledger = new QuotaLedger(quota);
  const isOverdrawn = (usedMebi: number, sec: number): boolean => {
    ledger.used = amount(usedMebi << 20);
    return ledger.isOverdrawn("bytes", { sec, monotonicMs: sec * 1000 }, true);
  };
  const history = [isOverdrawn(500, 0), isOverdrawn(560, 1), isOverdrawn(570, 20), isOverdrawn(580, 21)];
  expect([...history, isOverdrawn(50, 22), isOverdrawn(116, 23), isOverdrawn(117, 24)]).toEqual([
    false,
    false,
    false,
    true,
    false,
    false,
    true,
  ]);
});

test("a soft limit is enforced after its grace period, until the usage is down to it", () => {
  const ledger = new QuotaLedger({ ...quota, bytes: { ...quota.bytes, soft: 1000 } });
  const stateAt = (usedBytes: number, sec: number): string => {
    ledger.used = amount(usedBytes);
    ledger.quota = ledger.withGrace(sec) ?? ledger.quota;
    return ledger.stateAt(sec);
  };
  const states = [stateAt(1000, 1), stateAt(1001, 2), stateAt(5000, 11), stateAt(1001, 12), stateAt(1000, 13), stateAt(1001, 14)];
  expect(states).toEqual(["ok", "soft", "soft", "full", "ok", "soft"]);
});

test("the usage of shards that come back from the dark bars nobody", () => {
  const ledger = new QuotaLedger(quota);
  const isOverdrawn = (usedMebi: number, sec: number): boolean => {
    ledger.used = amount(usedMebi << 20);
    return ledger.isOverdrawn("bytes", { sec, monotonicMs: sec * 1000 }, true);
  };
  expect([isOverdrawn(10, 0), isOverdrawn(90, 20)]).toEqual([false, false]);
  ledger.beginRoster(21_000);
  expect([isOverdrawn(170, 21), isOverdrawn(170, 40), isOverdrawn(200, 41)]).toEqual([false, false, true]);
});
