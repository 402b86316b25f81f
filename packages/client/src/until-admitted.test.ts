/** Which refusals a new client sits out. */
import { CfsError, silentLogger } from "@cfs/core";
import { graceText } from "@cfs/session/client";
import { expect, test } from "vitest";
import { untilAdmitted } from "./until-admitted.ts";

const grace = new CfsError("AGAIN", graceText);
const election = new CfsError("AGAIN", "no server serves this file system at the moment");
const elected = new CfsError("AGAIN", "the mount waits for the coordinator a:9400");
const closed = new CfsError("UNREACHABLE", "the server closed the connection");
const busy = new CfsError("BUSY", "another mount must be alone");

test.each([
  { name: "a long grace period between elections", refusals: { 8: election, 80: grace, 85: election }, end: ["admitted", 85] },
  { name: "a coordinator that opens its shards slowly", refusals: { 8: election, 40: elected }, end: ["admitted", 40] },
  { name: "a grace period without an end", refusals: { 999: grace }, end: [grace, 120] },
  { name: "a cluster without a majority", refusals: { 999: election }, end: [election, 12] },
  { name: "broken connections in a grace period", refusals: { 3: grace, 20: closed }, end: ["admitted", 20] },
  { name: "a broken connection after an election", refusals: { 7: election, 9: closed }, end: ["admitted", 9] },
  { name: "a server that has gone", refusals: { 999: closed }, end: [closed, 5] },
  { name: "a final refusal", refusals: { 5: grace, 999: busy }, end: [busy, 5] },
])("a new client meets $name", async ({ refusals, end }) => {
  let nowMs = 0;
  const pause = () => Promise.resolve((nowMs += 200));
  const outcome = await untilAdmitted({ pause, clock: { monotonicMs: () => nowMs }, logger: silentLogger }, () => {
    const refusal = Object.entries(refusals).find(([untilSec]) => nowMs < Number(untilSec) * 1000)?.[1];
    return refusal ? Promise.reject(refusal) : Promise.resolve("admitted");
  }).catch((reason: unknown) => reason);
  expect([outcome, nowMs / 1000]).toEqual(end);
});
