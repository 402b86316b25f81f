/** Locks at offsets that a number of JavaScript cannot hold. Needs root. */
import { programs } from "@cfs/nfs/testing";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { encode, RawClient } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";
import { Site } from "./site.ts";

test.skipIf(whySkipped("NFS") !== null)("each byte below 2^64 is a lock of its own", async () => {
  await using site = new Site();
  const shares = [
    { name: "directory", directory: site.directory("files"), squash: "none" },
    { name: "store", metadata: "memory", squash: "none" },
  ];
  using client = await RawClient.connect(await site.gateway({ stores: { memory: { type: "memory" } }, shares }));
  const nlm = async (procedure: number, ...fields: Field[]): Promise<number> =>
    (await client.rpc.call(programs.nlm, 4, procedure, encode("", ...fields))).u64();
  for (const { name } of shares) {
    const file = await client.create(await client.mount(name), "file");
    const lock = (pid: number, offset: bigint): Promise<number> => nlm(2, 0, 1, "host", file, "", pid, offset, 1n, 0, 1);
    for (const held of [2n ** 53n, 2n ** 62n, 2n ** 63n - 1n, 2n ** 64n - 3n]) {
      const own = [await lock(1, held), await lock(1, held + 1n), await nlm(4, "host", file, "", 1, held + 1n, 1n)];
      // 0 is GRANTED, and 1 is DENIED.
      expect([...own, await lock(2, held), await lock(2, held + 1n)], `${name} ${held}`).toEqual([0, 0, 0, 1, 0]);
    }
  }
});
