/** When a node reports that the majority is lost. */
import { CfsError, systemClock } from "@cfs/core";
import { expect, test } from "vitest";
import { callsOfNode, lostMajority } from "./serving-calls.ts";

test("the majority is lost with half of the voters, and not by a fail-over", () => {
  expect(lostMajority([1, 2, 3], (node) => node !== 1)).toBeNull();
  expect(lostMajority([1, 2, 3], (node) => node === 1)).toContain("2, 3 cannot be reached");
  expect(lostMajority([1, 2], (node) => node === 1)).toContain("2 cannot be reached");
});

test.each([
  ["quotaList", "answered"],
  ["status", "answered"],
  ["snapshotCreate", "answered"],
  ["quotaSet", "answered"],
  ["policySet", "answered"],
  ["nodeRemove", "answered"],
  ["driveReplace", "answered"],
  ["driveRemove", "answered"],
  ["keyCreate", "TIMED_OUT"],
] as const)("%s at the end of an epoch: %s", async (name, outcome) => {
  let serving: object = {
    [name]: () => {
      // The coordinator hears of the end after the call has failed.
      setImmediate(() => (serving = { [name]: () => Promise.resolve("answered") }));
      return Promise.reject(new CfsError("TIMED_OUT", "the epoch has ended"));
    },
  };
  const parts = { replicas: { leader: 1, self: 1 }, clock: systemClock(), problem: () => "", onBusy: () => {}, serving: () => serving };
  const call = callsOfNode(parts as never, {} as never)[name]({} as never, { signal: new AbortController().signal } as never);
  expect(await Promise.resolve(call).catch((reason: unknown) => CfsError.from(reason).code)).toBe(outcome);
});

test("a former coordinator gives a job back to the asked node", async () => {
  const replicas = { leader: 1, self: 1 };
  const own = { nodeRemove: () => ((replicas.leader = 2), Promise.reject(new CfsError("INTERRUPTED", "closed"))) };
  const parts = {
    replicas,
    clock: systemClock(),
    problem: () => "",
    onBusy: () => {},
    serving: () => (replicas.leader === 1 ? own : null),
  };
  const context = { signal: new AbortController().signal, isForwarded: true };
  await expect(callsOfNode(parts as never, {} as never).nodeRemove({} as never, context as never)).rejects.toMatchObject({ code: "AGAIN" });
});
