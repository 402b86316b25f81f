/** The reader of forms against the writer of Node's `FormData`, with any cuts and any damage. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { readForm } from "./form-reader.ts";
import { S3Error } from "./s3-error.ts";

const runs = { seed: 35, numRuns: 200 };
const text = fc.string({ unit: fc.constantFrom("\r\n", "--", "\r\n--", "\r\n\r\n", "a", "ä", ";", "=") });

async function encoded(note: string, content: string): Promise<{ readonly type: string; readonly bytes: Buffer }> {
  const form = new FormData();
  form.set("Note", note);
  form.set("file", new Blob([content]), "C:\\photos\\a; name=b.txt");
  const response = new Response(form);
  return { type: response.headers.get("content-type") ?? "", bytes: Buffer.from(await response.arrayBuffer()) };
}

async function decoded(type: string, bytes: Buffer, pieceBytes: number): Promise<(string | undefined)[]> {
  let at = 0;
  const form = await readForm({ next: () => (at >= bytes.length ? null : bytes.subarray(at, (at += pieceBytes))) }, type);
  const pieces: Buffer[] = [];
  for (let piece = await form.nextOfFile(); piece !== null; piece = await form.nextOfFile()) pieces.push(piece);
  return [form.fields.get("note"), form.fileName, Buffer.concat(pieces).toString()];
}

test("a form is read in pieces of any size, and never from a part of it", async () => {
  await fc.assert(
    fc.asyncProperty(text, text, fc.integer({ min: 1, max: 300 }), fc.nat(), async (note, content, pieceBytes, cut) => {
      const { type, bytes } = await encoded(note, content);
      expect(await decoded(type, bytes, pieceBytes)).toEqual([note, "a; name=b.txt", content]);
      const part = bytes.subarray(0, cut % (bytes.lastIndexOf("--") + 2));
      await expect(decoded(type, part, pieceBytes)).rejects.toMatchObject({ code: "MalformedPOSTRequest" });
    }),
    runs,
  );
});

test("a damaged form is read or refused with an error of S3", async () => {
  const { type, bytes } = await encoded("note", "content");
  const mark = `\r\n--${type.split("=")[1]}`;
  const inserted = fc.constantFrom("", "\r\n", "--", mark, `${mark}\r\n`, `${mark}--`, '"', ";", "\0");
  await fc.assert(
    fc.asyncProperty(fc.noBias(fc.nat(bytes.length)), fc.nat(200), inserted, async (at, count, added) => {
      const damaged = Buffer.concat([bytes.subarray(0, at), Buffer.from(added), bytes.subarray(at + count)]);
      await decoded(type, damaged, 50).catch((reason: unknown) => expect(reason).toBeInstanceOf(S3Error));
    }),
    { ...runs, numRuns: 1000 },
  );
});
