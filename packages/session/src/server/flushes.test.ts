/** Which mounts a snapshot waits for, holds, and names. */
import type { ClientId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Flushes, notBackYet, whileFlushed } from "./flushes.ts";
import type { Flushable } from "./flushes.ts";

function bed(isSpread: boolean, signal?: AbortSignal) {
  const clock = new ManualClock();
  const events: string[] = [];
  const mounts: Flushable[] = [];
  /** It answers so many flushes. */
  const mountOf = (name: string, answerCount = Infinity): Flushable => {
    const flushes: Flushes = new Flushes((message) => {
      events.push(`${name} ${message.type === "flush" && message.holds ? "hold" : message.type}`);
      if (message.type === "flush" && message.id <= answerCount) queueMicrotask(() => flushes.answered(message.id));
    });
    return { mount: { clientId: name as ClientId, host: name, mountpoint: "/mnt" }, flushes, isComing: false };
  };
  /** Returns the mounts that the result names. */
  const run = async (duringCut: () => unknown = () => undefined): Promise<string[]> => {
    const cut = async (): Promise<void> => void [events.push("cut"), duringCut()];
    const named = whileFlushed({ clock, isSpread, signal }, () => [...mounts], cut);
    const ended = Promise.allSettled([named]).then(() => true);
    while (!(await Promise.race([ended, new Promise((resolve) => setImmediate(resolve, false))]))) clock.advance(100);
    return (await named).map(({ clientId }) => clientId);
  };
  return { clock, events, mounts, mountOf, run };
}

test("one node asks each mount once, holds none, and names those that cannot answer", async () => {
  const { events, mounts, mountOf, run } = bed(false);
  mounts.push(mountOf("a"), mountOf("silent", 0), { ...mountOf("old"), flushes: null });
  expect(await run(() => mounts.push(mountOf("new")))).toEqual(["silent", "old"]);
  expect(events).toEqual(["a flush", "silent flush", "cut"]);
});

test("several nodes hold the mounts that answer, and name all that were not held", async () => {
  const { events, mounts, mountOf, run } = bed(true);
  const broken = mountOf("broken");
  mounts.push(mountOf("a"), mountOf("silent", 0), mountOf("slow", 1), broken);
  expect(await run(() => [broken.flushes?.end(), mounts.push(mountOf("new"))])).toEqual(["silent", "slow", "broken", "new"]);
  expect(events.slice(4)).toEqual(["a hold", "slow hold", "broken hold", "cut", "a goOn", "slow goOn", "broken goOn"]);
});

test("the mounts go on after a cut that fails", async () => {
  const { events, mounts, mountOf, run } = bed(true);
  mounts.push(mountOf("a"));
  await expect(run(() => expect.unreachable("no cut"))).rejects.toThrow("no cut");
  expect(events.at(-1)).toBe("a goOn");
});

test("in a new epoch it waits for the mounts that come back, and names the others", async () => {
  const { clock, events, mounts, mountOf, run } = bed(true);
  mounts.push(notBackYet("a" as ClientId, true), notBackYet("gone" as ClientId, true));
  clock.after(500, () => (mounts[0] = mountOf("a")));
  expect(await run()).toEqual(["gone"]);
  expect(events).toEqual(["a flush", "a hold", "cut", "a goOn"]);
});

test("the end of a roster frees the mounts at once, and not again during a later cut", async () => {
  const over = new AbortController();
  const { clock, events, mounts, mountOf, run } = bed(true, over.signal);
  mounts.push(mountOf("a"), mountOf("moving", 1));
  clock.after(500, () => [over.abort(new Error("over")), events.push("next roster")]);
  await expect(run()).rejects.toThrow("over");
  expect(events.slice(2)).toEqual(["a hold", "moving hold", "a goOn", "moving goOn", "next roster"]);
});

test("the answer to an earlier flush does not count", async () => {
  const flushes = new Flushes(() => undefined);
  const [, second] = [flushes.ask(false), flushes.ask(true)];
  flushes.answered(1);
  flushes.end();
  expect([await second, await flushes.ask(false)]).toEqual([false, false]);
});
