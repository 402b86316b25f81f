import { crc32 } from "node:zlib";
import { describe, expect, test } from "vitest";
import { type FrameLayout, FrameLog } from "./frame-log.ts";

const seeded =
  (seed: number): FrameLayout["checksum"] =>
  (bytes, more) =>
    more === undefined ? crc32(bytes, seed) : crc32(more, crc32(bytes, seed));

/** The shapes in use, for each use of their space. */
const layouts: Record<string, (use: number) => FrameLayout> = {
  "NFS intent log": (use) => ({ mark: Buffer.alloc(16, use), checksum: seeded(0) }),
  "NFS batches": (use) => ({ checksum: seeded(use) }),
  "volume log": (use) => ({ mark: Buffer.from("NTRY"), partCount: 2, fieldBytes: 6, checksum: seeded(use) }),
  "pool content": (use) => ({ fieldBytes: 24, checksum: seeded(use) }),
};

describe.each(Object.entries(layouts))("%s", (name, layoutOf) => {
  const log = new FrameLog(layoutOf(1));
  const framesOf = (use: number, texts: readonly string[]): Buffer[] =>
    texts.map((text) => {
      const second = Buffer.from(layoutOf(use).partCount === 2 ? text : "");
      return Buffer.concat([new FrameLog(layoutOf(use)).seal(Buffer.from("f".repeat(log.headerBytes) + text), second), second]);
    });
  const read = async (bytes: Uint8Array): Promise<string[]> => {
    const found: string[] = [];
    for await (const frame of log.read(async (at, target) => Buffer.from(bytes).copy(target, 0, at), 0, bytes.length))
      found.push(log.firstPart(frame).toString());
    return found;
  };
  const texts = ["one", "", "three"];
  const frames = framesOf(1, texts);
  const whole = Buffer.concat(frames);
  const before = (at: number): string[] => texts.filter((_text, index) => Buffer.concat(frames.slice(0, index + 1)).length <= at);

  test("a write that is torn at any byte leaves the frames before it, whatever follows", async () => {
    const old = Buffer.concat(framesOf(2, ["old", "", "older"]));
    for (let at = 0; at <= whole.length; at++) {
      // The checksum does not cover the mark. An owner that changes the mark keeps headers whole.
      const inFrameAt = at - Buffer.concat(frames.slice(0, before(at).length)).length;
      const from = name === "NFS intent log" && inFrameAt < log.headerBytes ? at - inFrameAt : at;
      for (const [end, tail] of [
        [at, Buffer.alloc(0)],
        [at, Buffer.alloc(99)],
        [at, Buffer.alloc(99, 255)],
        [from, old.subarray(from)],
      ] as const) {
        const bytes = Buffer.concat([whole.subarray(0, end), tail]);
        const differs = whole.findIndex((byte, index) => byte !== bytes[index]);
        expect(await read(bytes)).toEqual(before(differs < 0 ? whole.length : differs));
      }
    }
  });

  test("any flipped bit ends the log before its frame", async () => {
    for (const [at, byte] of whole.entries())
      for (let bit = 0; bit < 8; bit++) expect(await read(whole.with(at, byte ^ (1 << bit)))).toEqual(before(at));
  });

  test("frames may be longer than one read, and lie across reads", async () => {
    const lengths = [3 << 20, 5 << 20, 1];
    const found = await read(
      Buffer.concat(
        framesOf(
          1,
          lengths.map((length) => "x".repeat(length)),
        ),
      ),
    );
    expect(found.map(({ length }) => length)).toEqual(lengths);
  });
});
