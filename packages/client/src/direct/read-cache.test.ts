import { inodeNumber } from "@cfs/core";
import type { DataReader, FileVersion } from "@cfs/vfs";
import { expect, test } from "vitest";
import { ReadCache } from "./read-cache.ts";

/** The result reads, and tells which read of the servers has brought the bytes. */
function cached(
  session = { welcomeCount: 1 },
): (version: FileVersion, offsetBytes?: number, lengthBytes?: number) => Promise<number | undefined> {
  let readCount = 0;
  const read: DataReader["read"] = async (_version, _offsetBytes, lengthBytes) => {
    const bytes = new Uint8Array(lengthBytes).fill(++readCount);
    return { lengthBytes, parts: [bytes.subarray(0, 1), bytes.subarray(1)], release: () => void bytes.fill(0) };
  };
  const cache = new ReadCache({ read }, 512 << 10, session);
  return async (version, offsetBytes = 0, lengthBytes = 4096) => {
    const result = await cache.read(version, offsetBytes, lengthBytes);
    const last = result.parts.at(-1)?.at(-1);
    result.release();
    return last;
  };
}

test("bytes are kept until the file changes, or its record is fetched again", async () => {
  const read = cached();
  const file = { ino: inodeNumber(5, 0), seq: 0 };
  expect([await read(file), await read(file), await read(file, 1), await read(file, 0, 9)]).toEqual([1, 1, 2, 3]);
  file.seq++;
  const overtaken = read(file);
  file.seq++;
  expect([await overtaken, await read(file), await read({ ...file })]).toEqual([4, 5, 6]);
});

test("old reads make room, and large ones take none", async () => {
  const read = cached();
  const file = { ino: inodeNumber(5, 0), seq: 0 };
  for (let index = 0; index < 128; index++) await read(file, index);
  expect([await read(file, 100), await read(file, 0)]).toEqual([101, 129]);
  expect([await read(file, 0, 128 << 10), await read(file, 0, 128 << 10)]).toEqual([130, 131]);
});

test("bytes from before a welcome are not used after it", async () => {
  const session = { welcomeCount: 1 };
  const read = cached(session);
  const file = { ino: inodeNumber(5, 0), seq: 0 };
  const overtaken = read(file);
  session.welcomeCount++;
  expect([await overtaken, await read(file), await read(file)]).toEqual([1, 2, 2]);
});
