import { expect, test } from "vitest";
import { epochDetails, epochReasons } from "./epoch-status.ts";

const servers = ["0.3.0", "0.2.0"].map((version, at) => ({ number: at + 1, version, isUp: true }));
const mount = { clientId: "ab".repeat(16), host: "h", mountpoint: "/m" };

function textOf({ isByShard = false, rulesVersion = 8, epochMounts = [] as object[], count = 2 }): string | undefined {
  const engine = { shards: { team: { isByShard }, map: { rulesVersion } }, sessions: { epochMounts } };
  return epochReasons(epochDetails(engine as never, servers.slice(0, count) as never, "0.3.0"))[0]?.text;
}

test("the status names who keeps several servers in epochs", () => {
  expect([textOf({ isByShard: true }), textOf({ count: 1 })]).toEqual([undefined, undefined]);
  expect(textOf({})).toBe("a fail-over pauses all mounts");
  expect(textOf({ rulesVersion: 7 })).toMatch(/: server 2 has not reported this release$/);
  expect(textOf({ epochMounts: [{ ...mount, isAlone: false }] })).toMatch(/\/m.* runs an older release/);
});
