/** A scan reads a file in windows, and must find each record wherever a window ends. */
import { crc32c } from "@cfs/native";
import { expect, test } from "vitest";

import { openPlain } from "../device/io.ts";
import { logName } from "./journal-drives.ts";
import { readFully, withPages } from "./journal-file.ts";
import { blockBytes, decodeHeader } from "./journal-format.ts";
import { scanCopy } from "./journal-scan.ts";
import { appendOne, bedWith, durable, openOn } from "./testing/journal-bed.ts";

test.each([0, 8, 24, 40, 100, 170])("a window may end anywhere in records with %i bytes of payload", async (payloadBytes) => {
  const bed = await bedWith();
  const journal = await openOn(bed);
  const places = Array.from({ length: 300 }, () => appendOne(journal, payloadBytes));
  await durable(journal, bed, journal.lastIndex);
  await journal.close();
  const { memory: io } = bed;
  for (const [fileId, own] of Map.groupBy(places, (place) => place.fileId)) {
    const file = await io.open(`/d0/journal/${logName(fileId)}`, openPlain);
    const { indexes } = await withPages(io, 2 * blockBytes, async (window) => {
      await readFully(io, file, window, 0);
      const header = decodeHeader(window.subarray(0, blockBytes), crc32c) ?? expect.unreachable();
      return scanCopy({ io, crc32c, window }, file, header, Number.MAX_SAFE_INTEGER);
    });
    expect(indexes).toEqual(own.map(({ index }) => index));
  }
});
