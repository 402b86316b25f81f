/**
 * Seals the routes of a book before it goes into a file. The key comes from the owner, or
 * from a file of its own.
 *
 *     sealed, as base64    | nonce 12 | the route as JSON, in AES-256-GCM | tag 16 |
 *
 * Invariant: a route that the key does not open stays as it is, so it works when the key is back.
 */
import { createCipheriv, createDecipheriv } from "node:crypto";
import { link, mkdir, open, readFile, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";
import { decodeBook, encodeBook } from "./book-format.ts";
import { liveTargets, withRows } from "./book.ts";
import type { Book, Route, Target } from "./book.ts";

const [keyBytes, nonceBytes, tagBytes] = [32, 12, 16];

/** A sealed route cannot take the place of another. */
const purposeOf = ({ key, kind }: Target): Buffer => Buffer.from(`${kind} ${key}`);

function opened(target: Target, key: Buffer): Target {
  if (typeof target.route !== "string") return target;
  const bytes = Buffer.from(target.route, "base64");
  try {
    const decipher = createDecipheriv("aes-256-gcm", key, bytes.subarray(0, nonceBytes), { authTagLength: tagBytes });
    decipher.setAAD(purposeOf(target)).setAuthTag(bytes.subarray(-tagBytes));
    const plain = Buffer.concat([decipher.update(bytes.subarray(nonceBytes, -tagBytes)), decipher.final()]);
    return { ...target, route: JSON.parse(plain.toString()) as Route };
  } catch {
    return target;
  }
}

export class Sealer {
  readonly keyPath: string;
  readonly #random: Pick<Random, "bytes">;
  readonly #givenKeys: () => Promise<readonly Buffer[]>;

  /** The first of `givenKeys` seals, and each of them opens. */
  constructor(random: Pick<Random, "bytes">, keyPath: string, givenKeys: () => Promise<readonly Buffer[]> = async () => []) {
    this.#givenKeys = givenKeys;
    this.#random = random;
    this.keyPath = keyPath;
  }

  async #read(): Promise<Buffer | null> {
    const key = Buffer.from(await readFile(this.keyPath, "utf8").catch(() => ""), "base64");
    return key.length === keyBytes ? key : null;
  }

  #draw(sizeBytes: number): Buffer {
    return Buffer.from(this.#random.bytes(new Uint8Array(sizeBytes)));
  }

  /** The servers of a host share the file. Of two links, only the first one succeeds. */
  async #create(): Promise<void> {
    const temporary = `${this.keyPath}.${this.#draw(6).toString("hex")}`;
    await mkdir(dirname(temporary), { recursive: true, mode: 0o700 });
    try {
      await writeFile(temporary, `${this.#draw(keyBytes).toString("base64")}\n`, { mode: 0o600, flag: "wx", flush: true });
      await link(temporary, this.keyPath);
    } finally {
      await rm(temporary, { force: true });
    }
    await using directory = await open(dirname(temporary));
    await directory.sync();
  }

  /** Makes the key if there is none. */
  async key(): Promise<Buffer> {
    const known = (await this.#givenKeys())[0] ?? (await this.#read());
    if (known !== null) return known;
    const code = await this.#create().catch((reason: unknown) => (reason as NodeJS.ErrnoException).code);
    const key = await this.#read();
    if (key !== null) return key;
    const [what, next] =
      code === "EEXIST"
        ? ["is damaged or not readable", "check its owner, or remove it"]
        : [`cannot be written (${code ?? "EIO"})`, "check the permissions and the free space of its directory"];
    throw new CfsError("IO", `the key for notices, ${this.keyPath}, ${what}`, { details: { next } });
  }

  async seal(book: Book): Promise<string> {
    const plain = liveTargets(book).filter(({ route }) => typeof route !== "string");
    if (plain.length === 0) return encodeBook(book);
    const key = await this.key();
    const targets = plain.map((target) => {
      const nonce = this.#draw(nonceBytes);
      const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(purposeOf(target));
      const sealed = Buffer.concat([nonce, cipher.update(JSON.stringify(target.route)), cipher.final(), cipher.getAuthTag()]);
      return { ...target, route: sealed.toString("base64") };
    });
    return encodeBook(withRows(book, { targets }));
  }

  async open(text: string): Promise<Book> {
    return await this.unseal(decodeBook(text));
  }

  async unseal(book: Book): Promise<Book> {
    const keys = [...(await this.#givenKeys()), await this.#read()].filter((key) => key !== null);
    return withRows(book, { targets: book.targets.rows.map((target) => keys.reduce(opened, target)) });
  }
}
