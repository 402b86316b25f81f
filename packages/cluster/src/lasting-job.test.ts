/** Which failures a job outlives, and where it goes on. */
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { Interruption, lastingJob } from "./lasting-job.ts";

const clock = { after: (_ms: number, run: () => void) => (setImmediate(run), () => {}) };
const [ended, nobody] = [new Interruption(new CfsError("INTERRUPTED", "ended")), new CfsError("UNREACHABLE", "nobody serves")];

/** Resolves with the request of each attempt. */
async function attemptsFor(steps: object[]) {
  const requests: object[] = [];
  const job = lastingJob({ clock: clock as never, mayGoOn: () => true }, { repair: true }, async function* (request) {
    requests.push(request);
    for (let step = steps.shift(); step !== undefined; step = steps.shift()) {
      if (step instanceof Error) throw step;
      yield step;
    }
  });
  await Array.fromAsync(job);
  return requests;
}

test("the asked node waits for the next coordinator, but not for a first one", async () => {
  expect(await attemptsFor([ended, nobody])).toHaveLength(3);
  await expect(attemptsFor([nobody])).rejects.toThrow("nobody serves");
});

test("a refusal is not repeated", async () => {
  await expect(attemptsFor([new CfsError("AGAIN", "server 2 does not answer")])).rejects.toThrow("server 2");
  await expect(attemptsFor([ended, new CfsError("INVALID", "no space")])).rejects.toThrow("no space");
});

test("a job goes on from its cursor for as long as that moves", async () => {
  const steps = (segmentOf: (at: number) => number) =>
    Array.from({ length: 50 }, (_, at) => [{ cursor: { segment: segmentOf(at) }, at }, ended]).flat();
  expect((await attemptsFor(steps((at) => at))).at(-1)).toEqual({ repair: true, cursor: { segment: 49 } });
  await expect(attemptsFor(steps(() => 7))).rejects.toThrow("ended");
});
