/** The clock of a mount or gateway lets nothing expire. */
import { boundsOf, wallMs } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { decodeServerMessage, encodeServerMessage } from "../format/server-format.ts";
import { HeardTime } from "./heard-time.ts";

const dayMs = 86_400_000;

// In days from the clock of the client: earliest, latest, and the time of a new file.
test.each([
  ["it is right", [0, 0, 0], [0, 0, 0]],
  ["it is ahead", [-9, -9, -9], [-9, -9, 0]],
  ["it is behind", [9, 9, 9], [9, 9, 9]],
  ["only the server has jumped ahead", [0, 9, 0], [0, 0, 0]],
  ["both have jumped ahead", [-9, 0, -9], [-9, 0, 0]],
  ["both have jumped back", [0, 9, 9], [0, 9, 9]],
])("%s", (_name, heard, expected) => {
  const own = new ManualClock();
  own.advance(100 * dayMs);
  const time = new HeardTime(own);
  const clock = time.stamping(own);
  expect(boundsOf(clock).earliestMs).toBe(0);
  const [earliestMs = 0, latestMs = 0, stampMs = 0] = heard.map((days) => wallMs(own) + days * dayMs);
  const pong = { type: "pong", sentMs: 1, rulesVersion: 11, time: { earliestMs, latestMs, stampMs } } as const;
  expect(decodeServerMessage(encodeServerMessage(pong))).toEqual(pong);
  time.hear(pong.time);
  own.advance(60_000);
  expect([boundsOf(clock).earliestMs, boundsOf(clock).latestMs, wallMs(clock)].map((ms) => (ms - wallMs(own)) / dayMs)).toEqual(expected);
});
