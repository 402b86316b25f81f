import { expect, test } from "vitest";
import { staleNames } from "./stale-names.ts";

const addresses = ["old:9400", "B.test:9400", "10.0.0.3:9400", "localhost:9400", "gone:9400", "shared:9400"];
const nodes = addresses.map((address, at) => ({ number: at + 1, address, state: address === "gone:9400" ? "removed" : "member" }));

test("a server refuses only the names of other servers", () => {
  const judge = staleNames({ self: 1, map: { nodes } }, ["a.test:9400", "shared:9400"]);
  const dialled = [...addresses, "a.test:9400", "balancer:9400", "b.test:9401", "[::1]:9400", ""];
  expect(dialled.filter((address) => judge(address, "Session") !== null)).toEqual(["B.test:9400"]);
  expect(judge("b.test:9400", null)?.code).toBe("UNREACHABLE");
});

test("a server that knows no others yet takes Raft only under its own name", () => {
  const judge = staleNames({ self: 4, map: null }, ["d.test:9400"]);
  expect(judge("b.test:9400", "Raft")).not.toBeNull();
  expect([judge("d.test:9400", "Raft"), judge("10.0.0.4:9400", "Raft"), judge("balancer:9400", "Session")]).toEqual([null, null, null]);
});
