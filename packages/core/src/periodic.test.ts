import { expect, test } from "vitest";
import { Periodic } from "./periodic.ts";
import type { PeriodicWork } from "./periodic.ts";
import { ManualClock } from "./testing/manual-clock.ts";

function started(work: PeriodicWork) {
  const clock = new ManualClock();
  const said: unknown[] = [];
  const periodic = new Periodic({ clock, logger: { warn: (...line) => said.push(line) } }, { intervalMs: 100, failure: "it failed" }, work);
  periodic.start();
  periodic.start();
  return { clock, said, periodic };
}

test("the next time begins an interval after the last one has ended", async () => {
  let count = 0;
  let end = (): void => undefined;
  const { clock, periodic } = started(() => {
    count++;
    return count === 2 ? new Promise((resolve) => (end = resolve)) : undefined;
  });
  clock.advance(100);
  clock.advance(100);
  await clock.run(500);
  expect(count).toBe(2);
  end();
  await clock.run(100);
  expect(count).toBe(2);
  await clock.run(100);
  expect(count).toBe(3);
  await periodic.close();
});

test("work that failed is done again, and work that is done is not", async () => {
  let count = 0;
  const { clock, said, periodic } = started(async (): Promise<"done"> => {
    if (++count < 3) throw new Error("no luck");
    return "done";
  });
  await clock.run(1_000);
  expect(count).toBe(3);
  expect(said).toEqual([["it failed", { reason: expect.stringContaining("no luck") as string }], expect.anything()]);
  periodic.start();
  await clock.run(200);
  expect(count).toBe(4);
});

test("close waits for what runs, and nothing runs after it", async () => {
  const seen: string[] = [];
  let end = (): void => undefined;
  const { clock, periodic } = started(() => {
    seen.push("begun");
    return new Promise((resolve) => (end = resolve));
  });
  clock.advance(100);
  const closed = periodic.close().then(() => seen.push("closed"));
  seen.push("ends");
  end();
  await closed;
  periodic.start();
  await clock.run(500);
  expect(seen).toEqual(["begun", "ends", "closed"]);
});

test("work that fails after the close warns nobody", async () => {
  const work = Promise.withResolvers<void>();
  const { clock, said, periodic } = started(() => work.promise);
  clock.advance(100);
  const closed = periodic.close();
  work.reject(new Error("the connection is closed"));
  await closed;
  expect(said).toEqual([]);
});
