import { ManualClock } from "@cfs/core/testing";
import fc from "fast-check";
import { expect, test } from "vitest";
import { entriesMax, SignIns } from "../../dashboard/sign-ins.ts";
import type { Visitor } from "../../dashboard/sign-ins.ts";
import { Allowance } from "./allowance.ts";
import { Handles, handleSec } from "./handles.ts";

const visitor = (id: string): Visitor => ({ identity: { role: "client", id, grants: [] }, keyring: "", untilMs: Infinity });

test("a handle opens only whole, in time, in its process and for its provider", () => {
  const clock = new ManualClock();
  const handles = new Handles<string>(clock);
  const handle = handles.seal("one", "code");
  expect(handles.open("one", handle)).toBe("code");
  expect(() => handles.open("other", handle)).toThrow("began elsewhere");
  expect(() => new Handles(clock).open("one", handle)).toThrow("began elsewhere");
  fc.assert(
    fc.property(fc.nat(handle.length - 8), fc.string(), (at, rest) => {
      expect(() => handles.open("one", handle.slice(0, at) + rest)).toThrow("began elsewhere");
    }),
  );
  clock.advance(handleSec * 1000);
  expect(() => handles.open("one", handle)).toThrow("15 minutes");
});

test("one sender uses up only its own allowance", () => {
  const clock = new ManualClock();
  const allowance = new Allowance(clock, 1);
  allowance.take("a");
  expect(() => allowance.take("a")).toThrow("in this minute");
  allowance.take("b");
  clock.advance(60_000);
  allowance.take("a");
});

test("one visitor pushes out only their own sign-ins", () => {
  const signIns = new SignIns(new ManualClock());
  const secrets = signIns.begin(visitor("admin"));
  for (let count = 0; count <= entriesMax; count++) signIns.begin(visitor("viewer"));
  expect(signIns.visitorOf(secrets)).not.toBeNull();
});
