/** Whom a conduit refuses. link.test.ts sends a link through one. */
import { once } from "node:events";
import { BlockList, connect } from "node:net";
import { silentLogger, systemClock } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { expect, test } from "vitest";
import { Conduit } from "./conduit.ts";
import type { ConduitOptions } from "./conduit.ts";
import { encodeMeeting } from "./meeting-format.ts";

const usual = { listen: { host: "127.0.0.1", port: 0 }, connectionsMax: 9, connectionsPerAddressMax: 9, allowed: null };
const opening = (digit: string): Uint8Array => encodeMeeting({ place: digit.repeat(64), isInviter: digit === "1" });

test.each<[string, Partial<ConduitOptions>, Uint8Array]>([
  ["the limit of --connections is reached", { connectionsMax: 1 }, opening("2")],
  ["the limit of --connections-per-address is reached", { connectionsPerAddressMax: 1 }, opening("2")],
  ["--allow does not name it", { allowed: new BlockList() }, opening("2")],
  ["it is no site of cfs", {}, Buffer.from("GET / HTTP/1.1\r\n".repeat(9))],
])("a connection is closed when %s", async (expected, options, bytes) => {
  const reasons: unknown[] = [];
  const logger: Logger = { ...silentLogger, warn: (_, fields) => reasons.push(fields?.["reason"]) };
  await using conduit = await Conduit.open({ clock: systemClock(), logger }, { ...usual, ...options });
  const first = connect(conduit.address).on("error", () => undefined);
  await once(first.resume(), "connect");
  first.write(opening("1"));
  const second = connect(conduit.address).on("error", () => undefined);
  second.resume().write(bytes);
  await expect.poll(() => second.closed).toBe(true);
  expect([reasons[0], second.bytesRead]).toEqual([expected, 0]);
});
