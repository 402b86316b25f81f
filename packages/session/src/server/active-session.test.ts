import type { ClientId } from "@cfs/core";
import { expect, test } from "vitest";
import { decodeClientMessage, encodeClientMessage } from "../format/session-format.ts";
import type { Hello } from "../format/session-format.ts";
import { impliedVersion, keptUntilMs, mustHaveRoom, sessionsMax } from "./active-session.ts";
import type { ActiveSession } from "./active-session.ts";

const idOf = (number: number): ClientId => number.toString(16).padStart(32, "0") as ClientId;

test.each([
  ["a worker that was killed under its supervisor", true, false, 9_000],
  ["a machine that has gone silent", true, true, 3_000],
  ["a killed mount without a supervisor", false, false, 3_000],
])("others wait for %s", (_name, hasSupervisor, hasTimedOut, waitMs) => {
  const lastLink = { isConnecting: false, hasTimedOut, endedMs: 500 };
  expect(keptUntilMs({ hasSupervisor, lastLink } as ActiveSession)).toBe(500 + waitMs);
});

test("a mount beyond the limit learns the limit and a way out", () => {
  expect(() => mustHaveRoom(sessionsMax - 1)).not.toThrow();
  expect(() => mustHaveRoom(sessionsMax)).toThrow(/BUSY.*16,384 mounts.*unmount one/);
});

test("the hello keeps the length that older servers read, and names the release of older mounts", () => {
  const plain = {
    type: "hello",
    clientId: idOf(1),
    durableSeq: 0,
    isReturning: false,
    host: "h",
    mountpoint: "/m",
    isAlone: false,
    epoch: 0,
  } as const;
  const kinds = [{ version: 12 }, { version: 14 }, { version: 14, isSupervised: true, tellsVersion: true }];
  const heads = kinds.map((kind) => encodeClientMessage({ ...plain, ...kind }));
  expect(new Set(heads.map(({ length }) => length)).size).toBe(1);
  expect(heads.map((head) => decodeClientMessage(head))).toEqual(kinds.map((kind) => ({ ...plain, ...kind })));
  expect(heads.map((head) => impliedVersion(decodeClientMessage(head) as Hello))).toEqual(["0.1.0", "0.2.0", ""]);
});
