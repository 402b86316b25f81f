import { legalHoldName, xattrLocks } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { Engines } from "./engines.ts";

const portsOf = () => ({ team: { isOver: false }, onApplied: () => {}, onLock: vi.fn<() => void>() });

test("a lock between two engines is audited once, by the next one or at the close", () => {
  const [engines, first, second] = [new Engines(), portsOf(), portsOf()];
  for (const ports of [first, second]) {
    engines.enter(ports as never);
    ports.team.isOver = true;
    engines.applied({ type: "setXattr", name: legalHoldName, flags: xattrLocks } as never, 1, "mount" as never);
  }
  expect([first, second].map(({ onLock }) => onLock.mock.calls.length)).toEqual([0, 1]);
  engines.close();
  expect(second.onLock).toHaveBeenCalledTimes(2);
});
