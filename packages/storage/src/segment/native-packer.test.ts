import { packSegment } from "@cfs/native";
import { expect, test } from "vitest";
import { NativePacker } from "./native-packer.ts";

const pool = { takeOrWait: async (sizeBytes: number) => Buffer.alloc(sizeBytes), give: () => undefined };
const target = { id: 1, generation: 1, k: 2, m: 1 };
const pieces = [1, 70_000].map((bytes) => ({
  views: [Buffer.alloc(bytes), Buffer.alloc(9)],
  lengthBytes: bytes + 9,
  ino: 2,
  offsetBytes: 5,
}));

test("a segment whose chunks do not match its pieces is a defect", async () => {
  const packWith = (pack: typeof packSegment): Promise<unknown> => new NativePacker(pool, "0".repeat(32), pack).pack(pieces, target);
  await expect(packWith(packSegment)).resolves.toBeDefined();
  await expect(packWith((all, options) => packSegment(all.slice(0, 1), options))).rejects.toThrow("as long as the piece");
  await expect(packWith((all, options) => packSegment(all.toReversed(), options))).rejects.toThrow("as long as the piece");
});
