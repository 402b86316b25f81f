import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import type { ServerAddress } from "../input/parse.ts";
import { atIssuingServer } from "./login.ts";

async function ask({ host }: ServerAddress): Promise<string> {
  if (host === "locked") throw new CfsError("ACCESS_DENIED", "this node cannot issue certificates");
  return host;
}

test("a login passes the servers by that cannot issue certificates", async () => {
  const locked = { host: "locked", port: 1 };
  expect(await atIssuingServer({ ...locked, others: [locked, { host: "open", port: 1 }] }, ask)).toBe("open");
  await expect(atIssuingServer(locked, ask)).rejects.toThrow("cannot issue");
});
