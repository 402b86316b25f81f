import fc from "fast-check";
import { expect, test } from "vitest";
import { BufferPool } from "./buffer-pool.ts";
import { beginCall, readCall, readReply } from "./message-format.ts";
import { RecordReader } from "./record-format.ts";
import { XdrError, XdrReader, XdrWriter } from "./xdr-format.ts";

const word = fc.nat(0xffff_ffff);
const bytes = fc.uint8Array({ maxLength: 700, size: "max" }).map((array) => Buffer.from(array));

function recordsOf(stream: Buffer, stepBytes: number): string[] {
  const pool = new BufferPool();
  const reader = new RecordReader(pool, 8192);
  const records: string[] = [];
  for (let at = 0; at < stream.length;) {
    at = reader.push(stream, at, Math.min(stream.length, at + stepBytes));
    const record = reader.take();
    if (record === null) continue;
    records.push(record.toString("hex"));
    pool.give(record);
  }
  return records;
}

test("values have the bytes that RFC 4506 describes", () => {
  expect(Buffer.concat(new XdrWriter().string("abcde").u64(-2).views()).toString("hex")).toBe("000000056162636465000000fffffffffffffffe");
});

test("values come back as they were written, and an attachment is released once", () => {
  fc.assert(
    fc.property(word, fc.maxSafeInteger(), bytes, bytes, (small, large, text, data) => {
      let releaseCount = 0;
      const attachment = { lengthBytes: data.length, parts: [data], release: () => void releaseCount++ };
      const writer = new XdrWriter().u32(small).string(text.toString("latin1")).attach(attachment).u64(large);
      const reader = new XdrReader(Buffer.concat(writer.views()));
      expect([reader.rest.length, reader.u32(), reader.bytes(), reader.bytes(), reader.i64()]).toEqual([
        writer.lengthBytes,
        small,
        text,
        data,
        large,
      ]);
      writer.rewind(0).rewind(0);
      expect(releaseCount).toBe(1);
    }),
  );
});

test("a call header comes back as it was written", () => {
  const credentials = fc.option(fc.record({ uid: word, gid: word, groups: fc.array(word, { maxLength: 16 }) }));
  fc.assert(
    fc.property(fc.record({ xid: word, program: word, version: word, procedure: word, credentials }), (header) => {
      expect(readCall(new XdrReader(Buffer.concat(beginCall(header).views(4))))).toEqual(header);
    }),
  );
});

test("records survive every division into fragments and reads", () => {
  fc.assert(
    fc.property(fc.array(fc.array(bytes, { minLength: 1, maxLength: 4 })), fc.integer({ min: 1, max: 999 }), (records, stepBytes) => {
      const stream = records.flatMap((fragments) =>
        fragments.flatMap((one, index) => [
          ...new XdrWriter().u32(one.length + (index === fragments.length - 1 ? 2 ** 31 : 0)).views(),
          one,
        ]),
      );
      expect(recordsOf(Buffer.concat(stream), stepBytes)).toEqual(records.map((fragments) => Buffer.concat(fragments).toString("hex")));
    }),
  );
});

test("any bytes give a result or an XdrError", () => {
  const decoders = [
    (input: Buffer) => readCall(new XdrReader(input)),
    // The credential of RPCSEC_GSS, with 24 bytes and version 1.
    (input: Buffer) => readCall(new XdrReader(Buffer.concat([...new XdrWriter().words([0, 2, 0, 0, 0, 6, 24, 1]).views(), input]))),
    (input: Buffer) => readReply(new XdrReader(input)),
    (input: Buffer) => recordsOf(input, 7),
  ];
  const words = fc.array(fc.oneof(fc.nat(2), fc.nat(2), fc.nat(40), word), { maxLength: 30, size: "max" });
  fc.assert(
    fc.property(words, fc.constantFrom(...decoders), (input, decode) => {
      try {
        decode(Buffer.concat(new XdrWriter().words(input).views(4)));
      } catch (reason) {
        expect(reason).toBeInstanceOf(XdrError);
      }
    }),
    { numRuns: 3000 },
  );
});
