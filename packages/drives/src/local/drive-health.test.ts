import { expect, test } from "vitest";
import { DriveHealth } from "./drive-health.ts";

const minuteMs = 60_000;

test("read errors make a drive suspect and then failed, and count for ten minutes", () => {
  const health = new DriveHealth();
  const states = [15, 1, 47, 1].map((count) => {
    health.noteErrors(0, count, 0);
    return health.verdict(minuteMs).state;
  });
  expect([...states, health.verdict(10 * minuteMs).state]).toEqual(["ok", "suspect", "suspect", "failed", "ok"]);
});

test("wrong checksums alone never make a drive fail", () => {
  const health = new DriveHealth();
  health.noteErrors(0, 0, 1_000_000);
  expect(health.verdict(0).state).toBe("suspect");
});

test("a drive that stays slow is suspect and then failed, and a quick answer clears it", () => {
  const health = new DriveHealth();
  const states = [0, 1, 2, 10, 11].map((minute) => {
    health.noteProbe(minute * minuteMs, minute === 11 ? 5 : 2_000);
    return health.verdict(minute * minuteMs).state;
  });
  expect(states).toEqual(["ok", "ok", "suspect", "failed", "ok"]);
});
