import { CfsError, silentLogger } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { accountMs, Accounts } from "./accounts.ts";
import type { AccountsParts } from "./accounts.ts";

test("an owner's name makes the client repeat its call until the name service has answered", async () => {
  const lookUp = vi.fn<AccountsParts["lookUp"]>().mockRejectedValueOnce(new Error("down")).mockResolvedValueOnce([7]).mockResolvedValue([]);
  let nowMs = 0;
  const accounts = new Accounts({ lookUp, clock: { monotonicMs: () => nowMs }, logger: silentLogger }, {});
  const ask = (): Promise<unknown> => Promise.try(() => accounts.idOfOwner("group", "staff@ad@example.com")).catch(String);
  expect([await ask(), await ask(), await ask()]).toEqual(["Error: DELAY", "Error: DELAY", 7]);
  nowMs += accountMs;
  expect([await ask(), await ask()]).toEqual(["Error: DELAY", "Error: BADOWNER"]);
  expect(lookUp).toHaveBeenLastCalledWith("group", "staff@ad");
});

test("a principal has all groups of its user, and is not nobody because the name service fails", async () => {
  const lookUp = vi.fn<AccountsParts["lookUp"]>().mockResolvedValueOnce([1, 2, 3, 4]).mockRejectedValue(new CfsError("AGAIN", "down"));
  const accounts = new Accounts({ lookUp, clock: { monotonicMs: () => 0 }, logger: silentLogger }, {});
  expect(await accounts.userOf({ principal: "a@A", localName: "a" })).toEqual({ uid: 1, gid: 2, groups: [3, 4] });
  await expect(accounts.userOf({ principal: "a@A", localName: "a" })).rejects.toThrow("down");
});
