/** A command never waits for the number of one that was lost. */
import { CfsError, errnoByCode } from "@cfs/core";
import { expect, test } from "vitest";
import { Transactions } from "./transactions.ts";

const clientId = "a".repeat(32);

/** The first command finds a locked record, and the shard does not take the second one. */
function refusingShard(released: Promise<void>) {
  const session = { seq: 0 };
  let isLocked = true;
  const apply = (seq: number) => {
    if (seq !== session.seq + 1) return { errno: errnoByCode.AGAIN };
    if (isLocked) return { errno: errnoByCode.AGAIN, postponed: "locked" };
    session.seq = seq;
    return { errno: 0 };
  };
  return {
    state: { session: () => session },
    whenReleased: () => released.then(() => (isLocked = false)),
    mustLead: () => undefined,
    propose: async ({ seq }: { seq: number }) => {
      if (seq === 2) throw new CfsError("AGAIN", "the log is full");
      await new Promise(setImmediate);
      return { index: 0, outcome: apply(seq) };
    },
  };
}

test("a command behind a postponed and a lost one ends, so that its connection can close", async () => {
  const released = Promise.withResolvers<void>();
  const parts = { shard: refusingShard(released.promise), clock: { after: () => () => undefined } };
  const transactions = new Transactions(parts as never);
  const errnos = new Map<number, number>();
  const ends = [1, 2, 3].map((seq) =>
    transactions.propose({ clientId, seq, seqCount: 1, command: { type: "refuse", errno: 5 }, payload: null } as never).then(
      ({ outcome }) => errnos.set(seq, outcome.errno),
      (reason: unknown) => errnos.set(seq, CfsError.from(reason).errno),
    ),
  );
  await new Promise(setImmediate);
  released.resolve();
  await ends[0];
  expect(Object.fromEntries(errnos)).toEqual({ 1: 0, 2: errnoByCode.AGAIN, 3: errnoByCode.AGAIN });
});
