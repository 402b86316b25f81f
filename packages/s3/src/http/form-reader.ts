/**
 * Reads a `multipart/form-data` body (RFC 7578): its fields at once, and then its file as a stream.
 * As at AWS, whatever follows the file is ignored.
 *
 * Invariant: it waits for nothing but its source, so every form ends with a result or an error.
 */
import { formFieldBytesMax, headerCountMax } from "./limits.ts";
import { S3Error } from "./s3-error.ts";
import type { ByteSource } from "./verified-body.ts";

export interface Form {
  /** Names are in lower case. */
  readonly fields: Map<string, string>;
  /** Without the directories that some browsers send. */
  readonly fileName: string;
  /** Null only after the boundary that ends the file. */
  nextOfFile(): Promise<Buffer | null>;
}

type Source = Pick<ByteSource, "next">;

const emptyLine = Buffer.from("\r\n\r\n");

function malformed(problem: string): S3Error {
  return new S3Error("MalformedPOSTRequest", `The body is not well-formed multipart/form-data: ${problem}.`);
}

function tooManyFields(): S3Error {
  const message = `Before its file, a form has ${headerCountMax} fields and ${formFieldBytesMax} bytes at most.`;
  return new S3Error("MaxPostPreDataLengthExceededError", message);
}

class Scanner {
  readonly #source: Source;
  /** The first boundary needs no line before it. */
  #unread: Buffer = Buffer.from("\r\n");
  #textBytes = 0;

  constructor(source: Source) {
    this.#source = source;
  }

  async #fill(): Promise<void> {
    const bytes = await this.#source.next();
    if (bytes === null) throw malformed("it ends before its last boundary");
    this.#unread = Buffer.concat([this.#unread, bytes]);
  }

  /** Some bytes before the mark. Null if the mark comes next, which it then skips. */
  async before(mark: Buffer): Promise<Buffer | null> {
    for (;;) {
      const unread = this.#unread;
      const at = unread.indexOf(mark);
      // The last bytes may be the start of a mark.
      const end = at < 0 ? unread.length - mark.length + 1 : at;
      if (at === 0 || end > 0) {
        this.#unread = unread.subarray(at === 0 ? mark.length : end);
        return at === 0 ? null : unread.subarray(0, end);
      }
      await this.#fill();
    }
  }

  async textBefore(mark: Buffer): Promise<string> {
    let text = "";
    for (let bytes = await this.before(mark); bytes !== null; bytes = await this.before(mark)) {
      this.#textBytes += bytes.length;
      if (this.#textBytes > formFieldBytesMax) throw tooManyFields();
      text += bytes.toString("latin1");
    }
    return Buffer.from(text, "latin1").toString();
  }

  /** Behind a boundary, two bytes tell whether another part follows. */
  async hasPart(): Promise<boolean> {
    while (this.#unread.length < 2) await this.#fill();
    const next = this.#unread.toString("latin1", 0, 2);
    if (next !== "--" && next !== "\r\n") throw malformed("its boundary occurs in a part");
    return next === "\r\n";
  }
}

function parameterOf(header: string, wanted: string): string | null {
  for (const [, name, quoted, plain] of header.matchAll(/; ?([\w*-]+)=(?:"([^"]*)"|([^;\s]*))/g))
    if (name?.toLowerCase() === wanted) return quoted ?? plain ?? "";
  return null;
}

function boundaryOf(contentType: string): Buffer {
  if (!/^multipart\/form-data\b/i.test(contentType))
    throw new S3Error("PreconditionFailed", "Bucket POST must be of the enclosure-type multipart/form-data.");
  const boundary = parameterOf(contentType, "boundary") ?? "";
  if (boundary === "" || boundary.length > 70) throw malformed("its Content-Type needs a boundary of 1 to 70 characters");
  return Buffer.from(`\r\n--${boundary}`, "latin1");
}

export async function readForm(source: Source, contentType: string): Promise<Form> {
  const [scanner, boundary, fields] = [new Scanner(source), boundaryOf(contentType), new Map<string, string>()];
  await scanner.textBefore(boundary);
  while (await scanner.hasPart()) {
    const disposition = /^content-disposition:.*/im.exec(await scanner.textBefore(emptyLine))?.[0] ?? "";
    const name = parameterOf(disposition, "name")?.toLowerCase();
    if (name === undefined) throw malformed("a part has no name");
    if (name === "file") {
      const nextOfFile = async (): Promise<Buffer | null> => {
        const bytes = await scanner.before(boundary);
        if (bytes === null) await scanner.hasPart();
        return bytes;
      };
      return { fields, fileName: parameterOf(disposition, "filename")?.split(/[/\\]/).at(-1) ?? "", nextOfFile };
    }
    if (fields.has(name)) throw new S3Error("InvalidArgument", `The form has the field "${name}" twice.`);
    if (fields.size >= headerCountMax) throw tooManyFields();
    fields.set(name, await scanner.textBefore(boundary));
  }
  throw new S3Error("InvalidArgument", "POST requires exactly one file upload per request.");
}
