/** Which messages a history of looks gives. */
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { decodeBook, encodeBook } from "./book-format.ts";
import { failingCode, lookMs, Notifier } from "./notifier.ts";
import { hookTarget, Inbox, someStanding } from "./testing/inbox.ts";
import type { Finding } from "./trouble-watch.ts";

const source = { name: "one", sender: "server 1", dashboard: "", statusCommand: "status" };

function fault(subject: string, more: Partial<Finding> = {}): Finding {
  return {
    code: "down",
    subject,
    level: "warning",
    text: subject,
    consequences: [],
    advice: "",
    command: "",
    manual: "",
    page: "",
    ...more,
  };
}

class Bed {
  readonly clock = new ManualClock();
  readonly inbox = new Inbox();
  readonly notifier = new Notifier({
    clock: this.clock,
    logger: silentLogger,
    source: () => source,
    keep: async () => undefined,
    send: this.inbox.send,
  });
  isServing = true;

  static async with(kind = "json"): Promise<Bed> {
    const bed = new Bed();
    await bed.notifier.add(hookTarget("ops", kind));
    return bed;
  }

  async see(seconds: number, ...findings: Finding[]): Promise<string[]> {
    for (let ms = 0; ms < seconds * 1000; ms += lookMs) {
      this.clock.advance(lookMs);
      this.notifier.look({ standing: someStanding, findings, endOf: () => "", isWell: findings.length === 0, isServing: this.isServing });
      await this.notifier.whenIdle();
    }
    return this.inbox.take();
  }
}

test("a critical message has the faults that have begun while it waited", async () => {
  const bed = await Bed.with();
  expect(await bed.see(20, fault("a"))).toEqual([]);
  expect(await bed.see(15, fault("a", { level: "critical" }), fault("b"), fault("lag", { isPassing: true }))).toHaveLength(1);
  expect(bed.inbox.messages.at(-1)?.changes.map(({ subject }) => subject)).toEqual(["a", "b"]);
});

test("a cause is sent when it has lasted, when it gets critical, and when it has ended", async () => {
  const bed = await Bed.with();
  expect([await bed.see(20, fault("a")), await bed.see(400), await bed.see(20, fault("a"))]).toEqual([[], [], []]);
  expect(await bed.see(600, fault("a"))).toEqual(["warning: a"]);
  expect(await bed.see(600, fault("a", { level: "critical" }))).toEqual(["critical: a"]);
  expect(await bed.see(60, fault("a"), fault("b"))).toEqual(["warning: b"]);
  expect(await bed.see(60, fault("b"))).toEqual(["ended: a"]);
  expect(bed.inbox.messages.at(-1)?.text).toContain("Not ended yet:\n  warning: b");
  expect(await bed.see(100, fault("c", { isPassing: true }))).toEqual([]);
  expect(await bed.see(60)).toEqual(["all is well"]);
});

test("critical causes are repeated daily in one message, and warnings never", async () => {
  const bed = await Bed.with();
  const [warning, one, other] = [fault("a"), fault("x", { level: "critical" }), fault("y", { level: "critical" })];
  await bed.see(3_600, warning, one);
  await bed.see(60, warning, one, other);
  expect(await bed.see(22 * 3_600, warning, one, other)).toEqual([]);
  expect(await bed.see(3 * 3_600, warning, { ...one, text: "worse" }, other)).toEqual(["2 changes; critical: worse"]);
  expect(await bed.see(25 * 3_600, warning, fault("x"), fault("y"))).toEqual([]);
});

test("a critical trouble in the book of an earlier release is repeated too", async () => {
  const [old, bed] = [await Bed.with(), new Bed()];
  await old.see(60, fault("x", { level: "critical" }));
  bed.notifier.merge(decodeBook(encodeBook(old.notifier.book).replace(/"raisedMs":\s*\d+,/, "")));
  expect(bed.notifier.book.troubles.rows[0]).not.toHaveProperty("raisedMs");
  expect(await bed.see(25 * 3_600, fault("x", { level: "critical" }))).toEqual(["critical: x"]);
});

test.each([
  [10, 2],
  [120, 4],
  [1_200, 6],
])("a cause that turns each %i s for three hours gives %i messages", async (seconds, count) => {
  const bed = await Bed.with();
  for (let spent = 0; spent < 3 * 3_600; spent += 2 * seconds) await bed.see(seconds, fault("a")).then(() => bed.see(seconds));
  expect([await bed.see(3_700), bed.inbox.messages.length]).toEqual([["all is well"], count]);
});

test("a new cause each minute is collected, none is lost, and a critical one does not wait", async () => {
  const bed = await Bed.with();
  const faults = Array.from({ length: 26 }, (_, at) => fault(`f${at}`));
  for (let count = 1; count <= faults.length; count++) await bed.see(60, ...faults.slice(0, count));
  expect(bed.inbox.messages.map(({ changes }) => changes.length)).toEqual([1, 1, 1, 1, 1, 1, 10, 10]);
  expect(await bed.see(60, ...faults, fault("x", { level: "critical" }))).toEqual(["critical: x"]);
});

test("an urgent warning is not collected either", async () => {
  const bed = await Bed.with();
  const faults = Array.from({ length: 7 }, (_, at) => fault(`f${at}`));
  for (let count = 1; count <= faults.length; count++) await bed.see(60, ...faults.slice(0, count));
  expect(await bed.see(60, ...faults)).toEqual([]);
  expect(await bed.see(60, ...faults, fault("x", { isUrgent: true }))).toHaveLength(1);
});

test("300 causes at once leave a place for a critical one", async () => {
  const bed = await Bed.with();
  const faults = Array.from({ length: 300 }, (_, at) => fault(`f${at}`));
  expect(await bed.see(40, ...faults)).toEqual(["100 changes; warning: f0"]);
  expect(await bed.see(40, ...faults, fault("x", { level: "critical" }))).toEqual(["critical: x"]);
});

test("a target that was down gets what it has missed, and holds up no other", async () => {
  const bed = await Bed.with();
  await bed.notifier.add(hookTarget("chat"));
  bed.inbox.down.add("ops");
  const failing = fault("ops", { code: failingCode });
  expect(await bed.see(1_800, fault("a"), fault("b"), failing)).toEqual(["3 changes; warning: a"]);
  expect(bed.inbox.attemptCount).toBe(3 + 11);
  await bed.see(60, fault("b"), failing);
  expect(bed.notifier.list()).toMatchObject([{ error: "" }, { error: "it is down", waitingCount: 2 }]);
  bed.inbox.down.clear();
  await expect(bed.notifier.add(hookTarget("ops"))).rejects.toThrow("exists");
  await bed.notifier.add({ ...hookTarget("ops"), replaces: true });
  expect(await bed.see(5, fault("b"), failing)).toEqual(["2 changes; warning: b"]);
  expect(bed.inbox.messages.at(-1)?.text).toContain("ended: a");
  expect(decodeBook(encodeBook(bed.notifier.book))).toEqual(bed.notifier.book);
});

test("a new target gets what is open, and nothing of the past", async () => {
  const bed = await Bed.with();
  await bed.see(60, fault("a"), fault("b"));
  await bed.see(60, fault("b"));
  await bed.notifier.add(hookTarget("new"));
  expect(await bed.see(60, fault("b"))).toEqual(["warning: b"]);
  for (const name of ["ops", "new"]) bed.notifier.remove(name);
  await bed.notifier.add(hookTarget("ops"));
  expect(await bed.see(60)).toEqual([]);
});

test("a heartbeat goes each minute while the file system serves, and writes only its failure", async () => {
  const bed = await Bed.with("heartbeat");
  const { book } = bed.notifier;
  await bed.see(600);
  bed.isServing = false;
  await bed.see(600);
  expect(bed.inbox.attemptCount).toBe(1 + 10);
  bed.isServing = true;
  bed.inbox.down.add("ops");
  await bed.see(10);
  expect(bed.notifier.book).toBe(book);
  await bed.see(60);
  expect(bed.notifier.list()).toMatchObject([{ error: "it is down" }]);
  bed.inbox.down.clear();
  await bed.see(60);
  expect(bed.notifier.list()).toMatchObject([{ error: "" }]);
});
