/**
 * The frames between a program and its agent. Numbers are u32, little-endian:
 *
 *   | bytes of the head | bytes of the payload | place | head: a JSON object | payload, if place is 0 |
 *
 * With place 1 or 2, the payload begins the first or second half of the connection's window.
 * Both sides take turns. A request has `call` (requests.ts). The agent answers with `done` or
 * `error`, which end the call, or with `part` or `note`, after which the program sends `next`.
 */
import { CfsError } from "@cfs/core";

export const protocolVersion = 1;
export const payloadBytesMax: number = 1 << 20;
export const headBytesMax: number = 8 << 20;
const prefixBytes = 12;

export interface Frame {
  readonly head: Readonly<Record<string, unknown>>;
  readonly payloadBytes: number;
  readonly place: number;
  /** Empty unless the place is 0. */
  readonly inline: Buffer;
}

/** All but the payload. */
export function encodeFrame(head: object, payloadBytes: number, place: number): Buffer {
  const text = JSON.stringify(head);
  const bytes = Buffer.allocUnsafe(prefixBytes + Buffer.byteLength(text));
  bytes.writeUInt32LE(bytes.write(text, prefixBytes), 0);
  bytes.writeUInt32LE(payloadBytes, 4);
  bytes.writeUInt32LE(place, 8);
  return bytes;
}

function parseHead(text: string): Frame["head"] {
  let head: unknown;
  try {
    head = JSON.parse(text);
  } catch {
    // The parser's own message would quote the text, which can hold a token.
    head = null;
  }
  if (typeof head !== "object" || head === null || Array.isArray(head)) throw new CfsError("INVALID", "a frame has no JSON object");
  return head as Frame["head"];
}

/** Holds at most one frame, because the sides take turns. */
export class FrameParser {
  #chunks: Buffer[] = [];
  #heldBytes = 0;
  #neededBytes = prefixBytes;

  /** Returns null until the frame is whole. After an INVALID, the connection must end. */
  push(chunk: Buffer): Frame | null {
    this.#chunks.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return null;
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    const [headBytes, payloadBytes, place] = [bytes.readUInt32LE(0), bytes.readUInt32LE(4), bytes.readUInt32LE(8)];
    if (headBytes > headBytesMax || payloadBytes > payloadBytesMax || place > 2)
      throw new CfsError("INVALID", `a frame has a head of ${headBytes} bytes, and ${payloadBytes} bytes at place ${place}`);
    const headEnd = prefixBytes + headBytes;
    this.#neededBytes = headEnd + (place === 0 ? payloadBytes : 0);
    if (bytes.length < this.#neededBytes) return null;
    if (bytes.length > this.#neededBytes) throw new CfsError("INVALID", "a frame came before the answer to the last one");
    [this.#chunks, this.#heldBytes, this.#neededBytes] = [[], 0, prefixBytes];
    return { head: parseHead(bytes.toString("utf8", prefixBytes, headEnd)), payloadBytes, place, inline: bytes.subarray(headEnd) };
  }
}
