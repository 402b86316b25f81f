import { randomBytes } from "node:crypto";
import { inodeNumber } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { ThreadBed } from "../testing/thread-bed.ts";

const mebi = 1 << 20;

test("a new rate limit ends the plans from before it, and its end brings new ones", async () => {
  await using bed = await ThreadBed.open(1);
  bed.store(randomBytes(2 * mebi));
  const [reader, version] = [bed.newReader(), { ino: inodeNumber(1, 0), seq: 1 }];
  const isDirect = async (): Promise<boolean> => {
    const beforeBytes = bed.servedBytes;
    (await reader.read(version, mebi, mebi)).release();
    return bed.servedBytes === beforeBytes;
  };
  await vi.waitUntil(isDirect, { timeout: 30_000, interval: 500 });
  bed.backlog.bytes = mebi;
  expect(await isDirect()).toBe(false);
  bed.backlog.bytes = 0;
  await vi.waitUntil(isDirect, { timeout: 30_000, interval: 500 });
});
