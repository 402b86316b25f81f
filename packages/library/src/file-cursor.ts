/** An open file with its position. The caller runs one call at a time. */
import { constants } from "node:fs";
import type { WriteFileOptions } from "./api.ts";
import { viewOf } from "./arguments.ts";
import { argumentError, checkAborted } from "./node-errors.ts";
import { bufferFor } from "./open-file.ts";
import type { OpenFile } from "./open-file.ts";

/** Between two looks at the signal. */
const stepBytes = 8 << 20;

export class FileCursor {
  readonly #file: OpenFile;
  #position = 0;

  constructor(file: OpenFile) {
    this.#file = file;
  }

  async read(into: Uint8Array, position: number | null, signal?: AbortSignal): Promise<number> {
    const count = await this.#file.read(into, position ?? this.#position, signal);
    if (position === null) this.#position += count;
    return count;
  }

  async write(data: Uint8Array, position: number | null): Promise<number> {
    const count = await this.#file.write(data, position ?? this.#position);
    if (position !== null || count === 0) return count;
    // Only a read shows the position behind an append.
    const both = constants.O_APPEND | constants.O_RDWR;
    this.#position = (this.#file.flags & both) === both ? (await this.#file.attributes()).sizeBytes : this.#position + count;
    return count;
  }

  async readRest({ encoding, signal, buffer: given }: WriteFileOptions & { readonly buffer?: unknown }): Promise<Buffer | string> {
    checkAborted(signal);
    const sizeBytes = Math.max(0, (await this.#file.attributes()).sizeBytes - this.#position);
    const buffer =
      given === undefined
        ? bufferFor(sizeBytes)
        : viewOf(typeof given === "function" ? (given as (size: number) => unknown)(sizeBytes) : given);
    if (buffer.length < sizeBytes) throw argumentError("ERR_INVALID_ARG_VALUE", "buffer", `${sizeBytes} bytes or longer`, buffer.length);
    const bytes = buffer.subarray(0, await this.read(buffer.subarray(0, sizeBytes), null, signal));
    return encoding ? bytes.toString(encoding) : bytes;
  }

  async writeAll(chunks: Iterable<unknown> | AsyncIterable<unknown>, { encoding, signal, flush }: WriteFileOptions): Promise<void> {
    for await (const chunk of chunks) {
      const bytes = typeof chunk === "string" ? Buffer.from(chunk, encoding ?? "utf8") : viewOf(chunk);
      for (let at = 0; at < bytes.length;) {
        checkAborted(signal);
        at += await this.write(bytes.subarray(at, at + stepBytes), null);
      }
    }
    if (flush === true) await this.#file.sync();
  }
}
