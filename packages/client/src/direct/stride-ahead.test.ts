import type { InodeNumber } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { StrideAhead } from "./stride-ahead.ts";
import type { Span, StrideAheadParts } from "./stride-ahead.ts";

const content = Buffer.from(Uint32Array.from({ length: 3 << 20 }, (_, at) => at).buffer);
const bytesOf = ({ offsetBytes, lengthBytes }: Span): Buffer => content.subarray(offsetBytes, offsetBytes + lengthBytes);
const exact = (at: number): Span => ({ offsetBytes: at * 47_008, lengthBytes: 11_752 });

function inPages(at: number): Span {
  const { offsetBytes, lengthBytes } = exact(at);
  const begin = Math.floor(offsetBytes / 4096) * 4096;
  return { offsetBytes: begin, lengthBytes: Math.ceil((offsetBytes + lengthBytes) / 4096) * 4096 - begin };
}

function bed() {
  const [version, release] = [{ ino: 70_000 as InodeNumber, seq: 0 }, vi.fn<() => void>()];
  const fetch = vi.fn<StrideAheadParts["fetch"]>(async (_, spans) => ({ spans: spans.map((span) => [bytesOf(span)]), release }));
  const ahead = new StrideAhead({ fetch, clock: { after: () => () => undefined } });
  const isAhead = async (reader: number, span: Span): Promise<boolean> => {
    const range = await ahead.read(reader, version, span);
    if (range !== null) expect(Buffer.concat(range.parts).equals(bytesOf(span))).toBe(true);
    range?.release();
    return range !== null;
  };
  return { version, release, fetch, ahead, isAhead };
}

test.each([exact, inPages])("two readers get their records ahead, and all memory goes back (%#)", async (spanOf) => {
  const { release, fetch, ahead, isAhead } = bed();
  let count = 0;
  for (let at = 0; at < 100; at++) for (const reader of [0, 1]) count += Number(await isAhead(reader, spanOf(100 * reader + at)));
  expect(count).toBe(2 * (spanOf === exact ? 97 : 92));
  ahead.close();
  await vi.waitFor(() => expect(release).toHaveBeenCalledTimes(fetch.mock.calls.length));
});

test("nothing is used after a change of the file", async () => {
  const { version, isAhead } = bed();
  for (let at = 0; at < 20; at++) await isAhead(0, exact(at));
  version.seq++;
  expect(await isAhead(0, exact(20))).toBe(false);
});

test("dense and random reads fetch nothing", async () => {
  const { fetch, isAhead } = bed();
  for (let at = 0; at < 100; at++) await isAhead(0, { offsetBytes: at * 4096, lengthBytes: 4096 });
  for (let at = 0; at < 100; at++) await isAhead(0, exact((at * at) % 211));
  expect(fetch).not.toHaveBeenCalled();
});
