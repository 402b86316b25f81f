import { ManualClock } from "@cfs/core/testing";
import { decodeReservation } from "@cfs/session";
import { expect, test, vi } from "vitest";
import { XdrWriter } from "../rpc/xdr-format.ts";
import { inoOf } from "../shares/vfs-tree.ts";
import { LockReservation } from "./lock-reservation.ts";
import type { MeetingPlace } from "./meeting-place.ts";

const idOf = (count: number): string => new XdrWriter().u64(count).u32(0).u32(1).text();
const file = idOf(5);

function cluster() {
  const [values, clock] = [new Map<string, Uint8Array>(), new ManualClock()];
  const vfs = {
    setXattr: (_: number, name: string, value: Uint8Array) => values.set(name, value),
    getXattr: (_: number, name: string) => values.get(name) ?? null,
    removeXattr: (_: number, name: string) => values.delete(name),
    listXattr: () => [...values.keys()],
    whenDurable: vi.fn<() => Promise<void>>(),
  };
  const place = {
    files: { vfs, repeated: new Set() },
    remote: { clientId: "a".repeat(32), testLock: vi.fn<() => Promise<void>>() },
  } as unknown as MeetingPlace;
  const start = (startCount: number) => new LockReservation(place, clock, { service: "office", startCount, keepSeconds: 60 });
  return { clock, start, reserved: () => [...values.values()].map((value) => decodeReservation(value)?.files) };
}

test.each([
  [69, 0],
  [70, 1],
])("a successor that comes after %d s reports %d lapses", async (seconds, count) => {
  const [{ clock, start }, onLapsed] = [cluster(), vi.fn<() => Promise<void>>()];
  await start(1).keep({ fileIds: [file], isChangingHands: false }, file);
  clock.advance(1000 * seconds);
  await start(2).inherit(onLapsed);
  expect(onLapsed).toHaveBeenCalledTimes(count);
});

test("the files stay reserved until the grace period ends, whatever the replaced gateway does", async () => {
  const { clock, start, reserved } = cluster();
  const [old, successor] = [start(9), start(10)];
  await old.keep({ fileIds: [file], isChangingHands: false }, file);
  await successor.inherit(vi.fn<() => Promise<void>>());
  clock.advance(10_000);
  await successor.keep({ fileIds: [], isChangingHands: true });
  await old.keep({ fileIds: [], isChangingHands: false });
  expect(reserved()).toEqual([[inoOf(file)]]);
  await successor.keep({ fileIds: [], isChangingHands: false });
  expect(reserved()).toEqual([]);
});

test("too many files become all files", async () => {
  const { start, reserved } = cluster();
  await start(1).keep({ fileIds: Array.from({ length: 1025 }, (_, index) => idOf(2 + index)), isChangingHands: false });
  expect(reserved()).toEqual(["all"]);
});
