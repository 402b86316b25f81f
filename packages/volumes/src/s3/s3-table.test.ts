/** Buckets that an earlier release has written. */
import { expect, test } from "vitest";
import { S3Table } from "./s3-table.ts";

test("a manifest of format 2 gives each image its whole map", () => {
  const table = new S3Table({
    format: 2,
    generation: 7,
    outline: ["volume", "snapshot"].map((id) => ({ type: "image", id, source: null })),
    objects: ["shared", "old", "new"].map((key) => [key, "all"]),
    maps: {
      volume: [
        [0, 0],
        [100, 2],
      ],
      snapshot: [
        [0, 0],
        [1, 1],
      ],
    },
  });
  const keysOf = (id: string): (string | undefined)[] => [0, 1, 100].map((index) => table.image(id).chunks.get(index)?.object?.key);
  expect(keysOf("volume")).toEqual(["shared", undefined, "new"]);
  expect(keysOf("snapshot")).toEqual(["shared", "old", undefined]);
  expect(table.image("volume").chunks.get(0)?.userCount).toBe(2);
});
