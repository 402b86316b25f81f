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

test("a principal of the domain is a user of the domain, or is refused", async () => {
  const known: Record<string, number[]> = { root: [0, 0], bin: [2, 2], "CORP\\root": [5001, 5002, 5003], "CORP\\wheel": [5004, 0] };
  const lookUp: AccountsParts["lookUp"] = (_, name) => Promise.resolve(known[name] ?? []);
  const domain = { realm: "CORP.TEST", workgroup: "CORP", ids: { kind: "rfc2307", first: 5000, last: 5999 } } as const;
  const accounts = new Accounts({ lookUp, domain, clock: { monotonicMs: () => 0 }, logger: silentLogger }, { "SAFE$@CORP.TEST": "root" });
  const userOf = (name: string, realm = "CORP.TEST"): Promise<unknown> =>
    accounts.userOf({ principal: `${name}@${realm}`, localName: name });
  for (const realm of ["CORP.TEST", "corp.test"]) expect(await userOf("root", realm)).toEqual({ uid: 5001, gid: 5002, groups: [5003] });
  for (const name of ["bin", "wheel"]) await expect(userOf(name)).rejects.toThrow("has no uid and gid");
  for (const name of ["DESK$", "host/desk", "root\\@other"]) expect(await userOf(name)).toMatchObject({ uid: 65_534 });
  expect([await userOf("SAFE$"), await userOf("bin", "MIT.CORP.TEST")]).toMatchObject([{ uid: 0 }, { uid: 2 }]);
});

test.for([
  ["rid", 65_534],
  ["rfc2307", 5001],
] as const)("with %s, a name whose uid is its gid is user %d", async ([kind, uid]) => {
  const domain = { realm: "CORP.TEST", workgroup: "CORP", ids: { kind, first: 5000, last: 5999 } };
  const accounts = new Accounts({ lookUp: async () => [5001, 5001], domain, clock: { monotonicMs: () => 0 }, logger: silentLogger }, {});
  expect(await accounts.userOf({ principal: "project@CORP.TEST", localName: "project" })).toEqual({ uid, gid: uid, groups: [] });
});
