import { lockEndMax } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { KvState } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import type { LockMessage } from "../format/lease-format.ts";
import { decodeReservation, encodeReservation, reservationPrefix } from "../format/reservation-format.ts";
import type { Reservation } from "../format/reservation-format.ts";
import { requestOf, Sharing } from "../server/sharing.ts";
import { honorReservations } from "./reserved-locks.ts";

const [gateway, mount] = ["a".repeat(32) as ClientId, "b".repeat(32) as ClientId];
const ino = 7 as InodeNumber;
const lock: LockMessage = { action: "wait", kind: "range", ino, type: "write", begin: 0n, end: lockEndMax, owner: "0".repeat(16), pid: 0 };
const serving: Reservation = { session: gateway, isChangingHands: false, untilSec: 60, files: [ino] };

function serverWith(reservation: Reservation) {
  const server = { sharing: new Sharing(), clock: new ManualClock({ startMs: 0 }), reservation, suspension: null as object | null };
  const state = {
    dirent: () => ({ ino: 2 }),
    inode: () => ({ ino: 2, xattrNames: [`${reservationPrefix}office/1`] }),
    xattr: () => encodeReservation(server.reservation),
    session: () => ({ suspension: server.suspension }),
  };
  honorReservations(server, () => state as unknown as KvState);
  return server;
}

test("who waits for the lock of a dead gateway gets it when the reservation ends", async () => {
  const [server, granted] = [serverWith(serving), vi.fn<() => void>()];
  server.sharing.locks.tryLock(requestOf(gateway, lock));
  server.sharing.lock(mount, lock, granted);
  server.suspension = {};
  server.sharing.suspend(gateway, []);
  await server.clock.run(59_000);
  expect(granted).not.toHaveBeenCalled();
  await server.clock.run(2000);
  expect(granted).toHaveBeenCalledExactlyOnceWith();
});

test("while clients reclaim, only their gateway gets range locks on their files", () => {
  const { sharing } = serverWith({ ...serving, isChangingHands: true });
  const gets = (session: ClientId, change = {}): boolean => sharing.locks.tryLock(requestOf(session, { ...lock, ...change }));
  expect([gets(mount), sharing.delegate(mount, lock), sharing.locks.conflict(requestOf(mount, lock))?.type]).toEqual([
    false,
    false,
    "write",
  ]);
  expect([gets(mount, { ino: 8 }), gets(mount, { kind: "whole" }), gets(gateway)]).toEqual([true, true, true]);
});

test("a mount that gives a delegation back keeps its locks", () => {
  const server = serverWith(serving);
  expect(server.sharing.delegate(mount, lock)).toBe(true);
  server.reservation = { ...serving, isChangingHands: true, files: "all" };
  expect([ino, 8].map((one) => server.sharing.locks.tryLock(requestOf(mount, { ...lock, ino: one as InodeNumber })))).toEqual([
    true,
    false,
  ]);
});

test("a damaged reservation is none, or a valid one", () => {
  expect(decodeReservation(encodeReservation(serving))).toEqual(serving);
  fc.assert(
    fc.property(fc.nat(49), fc.nat(255), fc.nat(100), (at, byte, length) => {
      const read = decodeReservation(encodeReservation(serving).with(at, byte).subarray(0, length));
      expect(read && decodeReservation(encodeReservation(read))).toEqual(read);
    }),
    { seed: 1, numRuns: 1000 },
  );
});
