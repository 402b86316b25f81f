/** When somebody else may fill the page cache. */
import { inodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import type { FileHandle } from "../hand-over/handles.ts";
import { Entries } from "../kernel/entries.ts";
import { ReadPermits } from "./read-permits.ts";
import type { ReadPermitsParts } from "./read-permits.ts";

test("only after a cached read of the handle, and never beside a writer, during a recall or a cut", () => {
  const [ino, entries, events] = [inodeNumber(1, 7), new Entries({} as never, { kernelOwnsTimes: false }), [] as unknown[]];
  let [isRecalled, isOpen, renew] = [false, true, (): void => undefined];
  const cuts = { isHolding: () => false, onHold: (_ino: number): void => undefined };
  const permits = new ReadPermits({
    state: { watchInodes: () => undefined, peekInode: () => ({ ino, seq: 0, inode: { sizeBytes: 9 } }) },
    attempts: { gate: null },
    leases: { isHeld: () => true, isRecalled: () => isRecalled },
    content: { atimes: { isDue: () => false }, reads: { cuts } },
    entries,
    readsPlainly: () => isOpen,
  } as unknown as ReadPermitsParts);
  permits.taker = {
    wants: () => true,
    permit: (permit) => {
      events.push(permit.fillsPages);
      renew = () => permit.renew();
    },
    revoke: (revoked) => events.push(revoked),
  };
  const direct = { handle: 1, ino, flags: 0 } as FileHandle;
  const cached: FileHandle = { ...direct, hasCached: true };
  permits.offer(direct);
  permits.offer(cached);
  entries.addWriter({ ino, sizeBytes: 9 }, false);
  renew();
  entries.removeWriter(ino, false);
  renew();
  isRecalled = true;
  renew();
  [isRecalled, cuts.isHolding] = [false, () => true];
  cuts.onHold(ino);
  renew();
  [cuts.isHolding, isOpen] = [() => false, false];
  renew();
  expect(events).toEqual([false, true, ino, false, true, ino]);
});
