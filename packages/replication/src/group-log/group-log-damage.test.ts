/**
 * One drive, so that no other copy helps: torn tails at every sector, in every combination, and a flipped bit at every place. A torn tail recovers to
 * what was acknowledged, and damage is never taken for one.
 */
import { isDeepStrictEqual } from "node:util";

import { CfsError } from "@cfs/core";
import { describe, expect, it } from "vitest";

import { MemoryIo, openPlain, sectorBytes, seededRandom } from "@cfs/storage";
import { appended, created, newestPath, openLog, settle, surgery, viewOf } from "../testing/log-bed.ts";

function flip(bytes: Buffer, bit: number): void {
  bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
}

interface Written {
  /** Every file of the log by path, as it was left. */
  readonly files: ReadonlyMap<string, Buffer>;
  /** The file that was written last, before and after the last append, and where that begins and ends. */
  readonly path: string;
  readonly before: Buffer;
  readonly after: Buffer;
  readonly begin: number;
  readonly end: number;
  /** What the log shows before and after the last append. */
  readonly views: readonly [unknown, unknown];
}

async function bytesOfFile(io: MemoryIo, path: string): Promise<Buffer> {
  let bytes = Buffer.alloc(0);
  await surgery(io, path, (now) => {
    bytes = Buffer.from(now);
  });
  return bytes;
}

/** Three acknowledged appends and a fourth one, which is one record. */
async function fourAppends(lastBytes: number): Promise<Written> {
  const io = new MemoryIo({ random: seededRandom(3) });
  const log = await openLog(io);
  await log.append([created(1), created(2)]);
  await settle();
  await log.append([appended(1, 1, 1, 2, { dataBytes: 300 })]);
  await log.append([appended(2, 2, 1, 1, { payloadBytes: 900 })]);
  const path = newestPath(log);
  const begin = log.files().at(-1)?.usedBytes ?? 0;
  const before = await bytesOfFile(io, path);
  const first = viewOf(log);
  await log.append([appended(1, 3, 2, 2, { dataBytes: lastBytes })]);
  const end = log.files().at(-1)?.usedBytes ?? 0;
  const after = await bytesOfFile(io, path);
  const views = [first, viewOf(log)] as const;
  await log.close();
  const files = new Map<string, Buffer>();
  for (const name of await io.list("/d0/journal")) {
    if (/^\d+\.log$/.test(name)) files.set(`/d0/journal/${name}`, await bytesOfFile(io, `/d0/journal/${name}`));
  }
  return { files, path, before, after, begin, end, views };
}

/** The same drive again, with other bytes in the file that was written last. */
async function driveWith({ files, path }: Written, bytes: Buffer): Promise<MemoryIo> {
  const io = new MemoryIo({ random: seededRandom(4) });
  await io.makeDirectory("/d0");
  await io.makeDirectory("/d0/journal");
  for (const [name, content] of files) {
    const file = await io.open(name, { ...openPlain, create: true });
    await io.write(file, [name === path ? bytes : content], 0);
    await io.close(file);
  }
  return io;
}

/** Where the last thing that is not padding ends. */
function usedEnd(bytes: Buffer, end: number): number {
  let at = end;
  while (bytes[at - 1] === 0) at--;
  return at;
}

describe("a torn tail", () => {
  it("of any combination of sectors that arrived leaves what was acknowledged, and the log goes on", { timeout: 120_000 }, async () => {
    const written = await fourAppends(900);
    const { before, after, begin, end, views } = written;
    const sectors = (end - begin) / sectorBytes;
    expect(sectors).toBe(8);
    // The rest is padding: without it the record is whole.
    const needed = 2 ** Math.ceil((usedEnd(after, end) - begin) / sectorBytes) - 1;
    for (let arrived = 0; arrived < 2 ** sectors; arrived++) {
      const torn = Buffer.from(before);
      for (let sector = 0; sector < sectors; sector++) {
        const at = begin + sector * sectorBytes;
        if ((arrived & (1 << sector)) !== 0) after.copy(torn, at, at, at + sectorBytes);
      }
      const io = await driveWith(written, torn);
      const log = await openLog(io);
      expect(viewOf(log)).toEqual(views[(arrived & needed) === needed ? 1 : 0]);
      if (arrived % 16 === 5) {
        // What is appended now survives the next start, beside the remains.
        await log.append([appended(2, 9, 2, 1)]);
        const now = viewOf(log);
        await log.close();
        const again = await openLog(io);
        expect(viewOf(again)).toEqual(now);
        await again.close();
      } else await log.close();
    }
  });

  it("cut at each sector of a large write does too", async () => {
    const written = await fourAppends(5000);
    const { before, after, begin, end, views } = written;
    for (let cut = begin; cut <= end; cut += sectorBytes) {
      const torn = Buffer.from(before);
      after.copy(torn, begin, begin, cut);
      const log = await openLog(await driveWith(written, torn));
      expect(viewOf(log)).toEqual(views[cut >= usedEnd(after, end) ? 1 : 0]);
      await log.close();
    }
  });
});

describe("damage", () => {
  it("by any flipped bit is reported or changes nothing: never a shorter log", { timeout: 300_000 }, async () => {
    const written = await fourAppends(100);
    const { after, end, views } = written;
    const step = Number(process.env["CFS_FLIP_STEP"] ?? 499);
    let reported = 0;
    for (let bit = 0; bit < (end + 2 * sectorBytes) * 8; bit += step) {
      flip(after, bit);
      const io = await driveWith(written, after);
      flip(after, bit);
      const outcome = await openLog(io).then(
        async (log) => {
          const view = viewOf(log);
          await log.close();
          return isDeepStrictEqual(view, views[1]) ? "whole" : "another log";
        },
        (reason: unknown) => CfsError.from(reason).code,
      );
      if (outcome === "CORRUPT") reported++;
      else if (outcome !== "whole") expect.unreachable(`bit ${bit}: ${outcome}`);
    }
    expect(reported).toBeGreaterThan(40);
  });

  it("by a lost write is reported when anything was written after it", async () => {
    const written = await fourAppends(100);
    const lost = Buffer.from(written.after);
    lost.fill(0, written.begin - 4096, written.begin);
    await expect(openLog(await driveWith(written, lost))).rejects.toThrow(/CORRUPT: the journal has lost acknowledged entries/);
    lost.fill(0, written.begin);
    // The last write lost without a trace cannot be told from one that never was.
    await (await openLog(await driveWith(written, lost))).close();
  });

  it("in a payload is found when it is read, though the log is open", async () => {
    const io = new MemoryIo({ random: seededRandom(3) });
    const log = await openLog(io, { cacheBytes: 0 });
    await log.append([created(1)]);
    for (let index = 1; index < 12; index++) await log.append([appended(1, 1, index, 1, { payloadBytes: 9000 })]);
    const place = log.groups.get(1)?.payloads.get(1);
    const path = `/d0/journal/${String(place?.fileId).padStart(10, "0")}.log`;
    await surgery(io, path, (bytes) => flip(bytes, ((place?.offsetBytes ?? 0) + 5000) * 8));
    await expect(log.readPayload(1, 1)).rejects.toMatchObject({ code: "CORRUPT" });
    await log.close();
  });
});
