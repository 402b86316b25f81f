import { CfsError, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { BlockLinks } from "./block-links.ts";
import type { BlockLinksParts } from "./block-links.ts";

test("an idle mount closes its streams, and stops calling a dead node", async () => {
  const [clock, events] = [new ManualClock(), [] as string[]];
  const connect = async (address: string) => {
    events.push(`call ${address}`);
    if (address === "dead") throw new CfsError("UNREACHABLE", address);
    const connection = { onClosed: (_: null) => undefined, close: async () => (events.push("close"), connection.onClosed(null)) };
    return connection;
  };
  const links = new BlockLinks({ clock, connect, logger: silentLogger } as unknown as BlockLinksParts);
  for (const address of ["live", "dead"]) links.to(address);
  await clock.run(70_000);
  expect(events.splice(0)).toContain("close");
  await clock.run(10_000);
  expect(events).toEqual([]);
  await links.close();
});
