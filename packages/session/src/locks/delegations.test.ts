/** Unlocks of a file whose delegation another session has. */
import type { ClientId, InodeNumber } from "@cfs/core";
import { expect, it } from "vitest";
import { Sharing } from "../server/sharing.ts";

const [holder, other] = ["a".repeat(32) as ClientId, "b".repeat(32) as ClientId];
const lock = { ino: 7 as InodeNumber, kind: "whole", type: "write", begin: 0n, end: 1n, owner: "0".repeat(16), pid: 1 } as const;

function delegated() {
  const sharing = new Sharing();
  const done: string[] = [];
  expect(sharing.delegate(holder, lock)).toBe(true);
  const ask = (action: "try" | "unlock") => sharing.whenLocksKnown(other, { ...lock, action }, () => done.push(action));
  return { sharing, done, ask };
}

it("an unlock does not wait for a suspended holder, and takes nothing from it", () => {
  const { sharing, done, ask } = delegated();
  sharing.suspend(holder, []);
  ask("unlock");
  expect(done).toEqual(["unlock"]);
  expect(sharing.suspendedLocks.claim(holder, true)).toEqual([]);
});

it("an unlock stays behind a request that waits", () => {
  const { sharing, done, ask } = delegated();
  ask("try");
  ask("unlock");
  expect(done).toEqual([]);
  sharing.suspend(holder, []);
  expect(done).toEqual(["try", "unlock"]);
});
