/** A mount falls back to the serving node, so no system test notices a wrong first read. */
import { expect, test } from "vitest";
import type { FragmentCodec } from "./fragment-codec.ts";
import { FragmentReader } from "./fragment-reader.ts";
import { blockBytes } from "./fragment-source.ts";
import type { FragmentSource, ReadSegment } from "./fragment-source.ts";

const layout = { generation: 1, k: 1, m: 0, fragmentBytes: blockBytes };
const unused = { segmentBytes: 0, tableBytes: 0, tableHash: new Uint8Array(0), checksums: new Uint8Array(0) };
const never = (): never => expect.unreachable();
const codec: FragmentCodec = {
  decodeHeader: (page) => ({ ...layout, ...unused, clusterId: "", segment: page[0] ?? 0, index: 0 }),
  verifyBlocks: () => true,
  rebuild: never,
  sealFragment: never,
};

test("the first read of a fragment fetches its header and its blocks together", async () => {
  const block = Buffer.alloc(blockBytes, "data");
  const fragment = Buffer.concat([Buffer.alloc(blockBytes, 7), block]);
  const counts = { fetched: 0, given: 0 };
  const source: FragmentSource<ReadSegment> = {
    takesParts: true,
    isHere: () => true,
    fetch: (_segment, _index, offsetBytes, lengthBytes) => {
      counts.fetched++;
      return Promise.resolve(fragment.subarray(offsetBytes, offsetBytes + lengthBytes));
    },
    take: never,
    give: () => void counts.given++,
  };
  const reader = new FragmentReader({ source, codec, clusterId: "", pace: () => null, onUnreadable: never });
  const range = await reader.read({ ...layout, id: 7, places: [{ drive: 1 }] }, 0, blockBytes);
  expect(Buffer.concat(range.parts).equals(block)).toBe(true);
  range.release();
  expect(counts).toEqual({ fetched: 1, given: 1 });
});
