/** The reader of lent payloads writes to memory that its owner uses again after a failure. */
import { setImmediate } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Journal } from "@cfs/storage";
import { expect, test } from "vitest";
import type { PayloadPlaces } from "../payload-places.ts";
import { readPayloads } from "./read-payloads.ts";

test("the failure of one file is reported only after the reads of the others", async () => {
  const same = (value: number): number => value;
  const places = { rowOf: same, termAt: () => 1, fileIdAt: same, offsetAt: () => 0, sizeAt: () => 1 } as unknown as PayloadPlaces;
  const read: Journal["readPayloads"] = async (fileId, wanted, use) => {
    if (fileId === 1) throw new CfsError("CORRUPT", "every copy is damaged");
    await setImmediate();
    for (const record of wanted) use(record, Uint8Array.of(fileId));
  };
  const lent: number[] = [];
  const reading = readPayloads({ readPayloads: read } as Journal, 1, places, [1, 2], [], (at) => lent.push(at));
  await expect(reading).rejects.toMatchObject({ code: "CORRUPT" });
  expect(lent).toEqual([1]);
});
