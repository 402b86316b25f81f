/**
 * Decodes the `aws-chunked` framing of a body, without copying its data:
 *
 *   SIZE[;chunk-signature=HEX]\r\n DATA \r\n      any number of times, SIZE in hexadecimal
 *   0[;chunk-signature=HEX]\r\n
 *   [NAME:VALUE\r\n [x-amz-trailer-signature:HEX\r\n]] \r\n
 *
 * Each signature covers the one before it, so no chunk can be changed, moved or left out. Data is
 * returned before its chunk is verified, so that the size of a chunk costs no memory.
 */
import { createHash, type Hash } from "node:crypto";
import { emptySha256, sha256Of, signatureMismatch, type Signer } from "../auth/signer.ts";
import { S3Error } from "./s3-error.ts";

/** The signature of the request starts the chain. */
export interface ChunkSigning {
  readonly signer: Signer;
  readonly signature: string;
}

const lineBytesMax = 128;
const tailBytesMax = 1024;

function broken(problem: string): S3Error {
  return new S3Error("InvalidRequest", `The aws-chunked body is not valid: ${problem}.`);
}

export class ChunkDecoder {
  readonly #signer: Signer | null;
  readonly #trailerName: string | null;
  #state: "size" | "data" | "data end" | "tail" = "size";
  #text = "";
  #leftBytes = 0;
  #verified: string;
  #claimed = "";
  #hash: Hash | null = null;

  constructor(signing: ChunkSigning | null, trailerName: string | null) {
    this.#signer = signing?.signer ?? null;
    this.#verified = signing?.signature ?? "";
    this.#trailerName = trailerName;
  }

  /** Returns views of `bytes`. */
  push(bytes: Buffer): Buffer[] {
    const pieces: Buffer[] = [];
    for (let at = 0; at < bytes.length;) {
      if (this.#state !== "data") {
        at = this.#takeText(bytes, at);
        continue;
      }
      const piece = bytes.subarray(at, at + this.#leftBytes);
      this.#hash?.update(piece);
      pieces.push(piece);
      at += piece.length;
      this.#leftBytes -= piece.length;
      if (this.#leftBytes === 0) this.#endChunk("data end");
    }
    return pieces;
  }

  /** Returns the value of the announced trailer. */
  end(): string | null {
    if (this.#state !== "tail" || !this.#text.endsWith("\n")) throw new S3Error("IncompleteBody", "The body ends before its last chunk.");
    // Clients differ in the line ends and empty lines that they put here.
    const lines = this.#text.split(/\r?\n/).filter((line) => line !== "");
    const names = this.#trailerName === null ? [] : [this.#trailerName, ...(this.#signer === null ? [] : ["x-amz-trailer-signature"])];
    if (lines.length !== names.length || names.some((name, at) => lines[at]?.toLowerCase().startsWith(`${name}:`) !== true))
      throw new S3Error("MalformedTrailerError", "The trailer of the body is not the one that x-amz-trailer announced.");
    const [value, signature] = lines.map((line) => line.slice(line.indexOf(":") + 1).trim());
    if (signature !== undefined) this.#verify("-TRAILER", sha256Of(`${this.#trailerName}:${value}\n`), signature);
    return value ?? null;
  }

  #takeText(bytes: Buffer, begin: number): number {
    const isTail = this.#state === "tail";
    const lineEnd = isTail ? -1 : bytes.indexOf(0x0a, begin);
    const end = lineEnd < 0 ? bytes.length : lineEnd + 1;
    if (this.#text.length + end - begin > (isTail ? tailBytesMax : lineBytesMax)) throw broken("a line of its framing is too long");
    this.#text += bytes.toString("latin1", begin, end);
    if (lineEnd < 0) return end;
    const line = this.#text;
    this.#text = "";
    if (this.#state === "size") this.#beginChunk(line);
    else if (line === "\r\n") this.#state = "size";
    else throw broken("a chunk is longer than its size");
    return end;
  }

  #beginChunk(line: string): void {
    const parts = /^([0-9a-fA-F]{1,16})(?:;chunk-signature=([0-9a-f]{64}))?\r\n$/.exec(line);
    if (parts === null) throw broken("a chunk does not start with its size");
    if ((parts[2] === undefined) !== (this.#signer === null)) throw broken("x-amz-content-sha256 and a chunk disagree about signatures");
    this.#leftBytes = Number.parseInt(parts[1] ?? "", 16);
    this.#claimed = parts[2] ?? "";
    this.#hash = this.#signer === null ? null : createHash("sha256");
    if (this.#leftBytes === 0) this.#endChunk("tail");
    else this.#state = "data";
  }

  #endChunk(next: "data end" | "tail"): void {
    if (this.#hash !== null) this.#verify("-PAYLOAD", `${emptySha256}\n${this.#hash.digest("hex")}`, this.#claimed);
    this.#state = next;
  }

  #verify(suffix: "-PAYLOAD" | "-TRAILER", content: string, signature: string): void {
    if (this.#signer?.hasSigned(this.#signer.textOf(suffix, `${this.#verified}\n${content}`), signature) !== true)
      throw signatureMismatch();
    this.#verified = signature;
  }
}
