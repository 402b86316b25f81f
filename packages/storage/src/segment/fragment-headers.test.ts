/** How much the cache of headers keeps. */
import { expect, test } from "vitest";
import type { FragmentCodec } from "./fragment-codec.ts";
import { FragmentHeaders } from "./fragment-headers.ts";

test("the headers of long fragments stay within 12 MiB, and the newest ones stay", async () => {
  const shape = { generation: 1, k: 4, m: 2, fragmentBytes: 896 * 4096 };
  const segments = Array.from({ length: 1500 }, (_, id) => ({ ...shape, id, places: [0, 1, 2, 3].map((drive) => ({ drive })) }));
  const decodeHeader = (page: Buffer) => ({
    ...shape,
    clusterId: "c",
    checksums: new Uint8Array(4 * 896),
    ...(JSON.parse(String(page)) as object),
  });
  const source = {
    isHere: () => true,
    fetch: async ({ id }: { id: number }, index: number) => Buffer.from(JSON.stringify({ segment: id, index })),
    take: async () => new Uint8Array(0),
    give: () => undefined,
  };
  const headers = new FragmentHeaders<(typeof segments)[0]>(source, { decodeHeader } as unknown as FragmentCodec, "c");
  for (const segment of segments) for (const index of [0, 1, 2, 3, 3]) await headers.load(segment, index);
  const kept = segments.filter((segment) => headers.known(segment, 0) !== null);
  expect(kept).toEqual(segments.slice(-Math.floor((12 << 20) / (16 * 896))));
});
