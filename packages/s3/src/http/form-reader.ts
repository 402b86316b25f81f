/**
 * Reads a `multipart/form-data` body: its fields at once, and then its file as a stream. As at AWS,
 * whatever follows the file is ignored.
 */
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { Busboy, type BusboyInstance } from "@fastify/busboy";
import { formFieldBytesMax, headerCountMax } from "./limits.ts";
import { S3Error } from "./s3-error.ts";
import type { ByteSource } from "./verified-body.ts";

export interface Form {
  /** Names are in lower case. */
  readonly fields: Map<string, string>;
  readonly fileName: string;
  /** It ends only if the whole form has arrived. */
  readonly file: AsyncIterator<Buffer, void>;
}

/** The parser gets slices of this size, so that the limit of the fields is nearly exact. */
const sliceBytes = 16 * 1024;

function malformed(cause: unknown): S3Error {
  if (cause instanceof S3Error) return cause;
  return new S3Error("MalformedPOSTRequest", "The body of your POST request is not well-formed multipart/form-data.", { cause });
}

function tooManyFields(): S3Error {
  const message = `Beside its file, a form has ${headerCountMax} fields and ${formFieldBytesMax} bytes at most.`;
  return new S3Error("MaxPostPreDataLengthExceededError", message);
}

function parserFor(contentType: string): BusboyInstance {
  if (!/^multipart\/form-data\b/i.test(contentType))
    throw new S3Error("PreconditionFailed", "Bucket POST must be of the enclosure-type multipart/form-data.");
  try {
    return new Busboy({ headers: { "content-type": contentType }, isPartAFile: (name) => name?.toLowerCase() === "file" });
  } catch (cause) {
    throw malformed(cause);
  }
}

async function* slicesOf(source: ByteSource, isInFile: () => boolean): AsyncGenerator<Buffer> {
  let otherBytes = 0;
  try {
    for (let bytes = await source.next(); bytes !== null; bytes = await source.next()) {
      for (let at = 0; at < bytes.length; at += sliceBytes) {
        const slice = bytes.subarray(at, at + sliceBytes);
        yield slice;
        // The parser reports what it has found in later ticks.
        await new Promise((resolve) => setImmediate(resolve));
        if (!isInFile()) otherBytes += slice.length;
        if (otherBytes > formFieldBytesMax) throw tooManyFields();
      }
    }
  } catch (reason) {
    throw S3Error.from(reason);
  }
}

async function* contentOf(file: Readable, parsed: Promise<void>): AsyncGenerator<Buffer, void> {
  try {
    yield* file;
    await parsed;
  } catch (cause) {
    throw malformed(cause);
  }
}

export function readForm(source: ByteSource, contentType: string): Promise<Form> {
  return new Promise((resolve, reject) => {
    const parser = parserFor(contentType);
    const fields = new Map<string, string>();
    let file: Readable | null = null;
    const fail = (cause: unknown): void => {
      reject(malformed(cause));
      file?.destroy(malformed(cause));
    };
    const parsed = pipeline(
      slicesOf(source, () => file?.readableEnded === false),
      parser.on("error", fail),
    );
    parser.on("field", (sentName: string | undefined, value) => {
      if (file !== null) return;
      const name = sentName?.toLowerCase() ?? "";
      if (fields.has(name)) reject(new S3Error("InvalidArgument", `The form has the field "${name}" twice.`));
      if (fields.size >= headerCountMax) reject(tooManyFields());
      fields.set(name, value.toWellFormed());
    });
    parser.on("file", (_name, stream, fileName: string | undefined) => {
      stream.on("error", fail);
      if (file !== null) return void stream.resume();
      file = stream;
      resolve({ fields, fileName: (fileName ?? "").toWellFormed(), file: contentOf(stream, parsed) });
    });
    parsed.then(() => reject(new S3Error("InvalidArgument", "POST requires exactly one file upload per request.")), fail);
  });
}
