/**
 * Checks the arguments of calls as `node:fs` does.
 *
 * Invariant: a `Vfs` gets only values that a kernel could send. It would store others, or assert.
 */
import { constants } from "node:fs";
import { isDate, isUint8Array } from "node:util/types";
import { CfsError } from "@cfs/core";
import type { AttributeChange, Time } from "@cfs/vfs";
import { argumentError } from "./node-errors.ts";

const { O_APPEND, O_CREAT, O_EXCL, O_RDWR, O_SYNC, O_TRUNC, O_WRONLY } = constants;
const pathBytesMax = 4095;
const unchangedId = 2 ** 32 - 1;

/** One character for each byte, as in a `Name`. */
export function pathBytes(path: unknown): string {
  const bytes = targetBytes(path);
  // It would name the directory "cfs:".
  if (bytes.startsWith("cfs://")) throw argumentError("ERR_INVALID_ARG_VALUE", "path", "a path from the root, and no URL", path);
  return bytes;
}

/** What a symbolic link may hold. */
export function targetBytes(path: unknown): string {
  if (typeof path !== "string" && !isUint8Array(path)) throw argumentError("ERR_INVALID_ARG_TYPE", "path", "a string or a Buffer", path);
  const bytes = typeof path === "string" && Buffer.byteLength(path) === path.length ? path : Buffer.from(path).toString("latin1");
  if (bytes.includes("\0")) throw argumentError("ERR_INVALID_ARG_VALUE", "path", "without null bytes", path);
  if (bytes === "") throw new CfsError("NOT_FOUND", "the path is empty");
  if (bytes.length > pathBytesMax) throw new CfsError("NAME_TOO_LONG", `a path has at most ${pathBytesMax} bytes`);
  return bytes;
}

export function encoded(bytes: string, encoding: BufferEncoding | "buffer" | null | undefined): string | Buffer {
  const buffer = Buffer.from(bytes, "latin1");
  return encoding === "buffer" ? buffer : buffer.toString(encoding ?? "utf8");
}

export function integerOf(name: string, value: unknown, min: number = 0, max: number = Number.MAX_SAFE_INTEGER): number {
  if (typeof value !== "number") throw argumentError("ERR_INVALID_ARG_TYPE", name, "a number", value);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw argumentError("ERR_OUT_OF_RANGE", name, `an integer from ${min} to ${max}`, value);
}

export function switchOf(name: string, value: unknown, byDefault: boolean = false): boolean {
  if (value === undefined || typeof value === "boolean") return value ?? byDefault;
  throw argumentError("ERR_INVALID_ARG_TYPE", name, "a boolean", value);
}

export function textOf(name: string, value: unknown, bytesMax: number = pathBytesMax): string {
  if (typeof value !== "string") throw argumentError("ERR_INVALID_ARG_TYPE", name, "a string", typeof value);
  const bytes = Buffer.byteLength(value);
  if (bytes === 0 || bytes > bytesMax) throw argumentError("ERR_INVALID_ARG_VALUE", name, `1 to ${bytesMax} bytes long`, bytes);
  return value;
}

export function flagsOf(flags: unknown): number {
  if (typeof flags === "number") {
    if ((flags & O_WRONLY) !== 0 && (flags & O_RDWR) !== 0) throw new CfsError("INVALID", "O_WRONLY and O_RDWR exclude each other");
    return integerOf("flags", flags, 0, 2 ** 31 - 1);
  }
  if (typeof flags !== "string" || !/^(?:[rwa]|[ra]s|s[ra]|[wa]x|x[wa])\+?$/.test(flags))
    throw argumentError("ERR_INVALID_ARG_VALUE", "flags", 'a number or a text such as "r", "w+" or "ax"', flags);
  const of = (letter: string, bits: number): number => (flags.includes(letter) ? bits : 0);
  const access = of("+", O_RDWR) || of("w", O_WRONLY) || of("a", O_WRONLY);
  return access | of("w", O_CREAT | O_TRUNC) | of("a", O_CREAT | O_APPEND) | of("x", O_EXCL) | of("s", O_SYNC);
}

export function modeOf(mode: unknown): number {
  if (typeof mode === "string" && !/^[0-7]+$/.test(mode)) throw argumentError("ERR_INVALID_ARG_VALUE", "mode", "an octal number", mode);
  return integerOf("mode", typeof mode === "string" ? Number.parseInt(mode, 8) : mode, 0, 2 ** 32 - 1) & 0o7777;
}

/** Null: the position of the handle. */
export function positionOf(position: unknown): number | null {
  const value = integerOf("position", typeof position === "bigint" ? Number(position) : (position ?? -1), -1);
  return value === -1 ? null : value;
}

export function lengthOf(length: unknown = 0): number {
  return Math.max(0, integerOf("length", length, Number.MIN_SAFE_INTEGER));
}

export function timeOf(name: string, time: unknown): Time {
  // Node takes a negative number for the present.
  if (typeof time === "number" && time < 0 && Number.isFinite(time)) return timeOf(name, new Date());
  const seconds = isDate(time) ? time.getTime() / 1000 : typeof time === "string" ? Number(time) : time;
  if (typeof seconds !== "number" || !(Math.abs(seconds) <= 8.64e12))
    throw argumentError("ERR_INVALID_ARG_TYPE", name, "a Date or a time in seconds", time);
  const sec = Math.floor(seconds);
  return { sec, nsec: Math.min(Math.round((seconds - sec) * 1e6), 999_999) * 1000 };
}

export function timesChange(atime: unknown, mtime: unknown): AttributeChange {
  return { atime: timeOf("atime", atime), mtime: timeOf("mtime", mtime) };
}

export function ownerChange(user: unknown, group: unknown): AttributeChange {
  const [uid, gid] = [integerOf("uid", user, -1, unchangedId) >>> 0, integerOf("gid", group, -1, unchangedId) >>> 0];
  return { ...(uid !== unchangedId && { uid }), ...(gid !== unchangedId && { gid }), killSetId: true };
}

/** A text stands for the encoding. */
export function optionsOf<Options extends object>(given: Options | string | null | undefined): Partial<Options> {
  const options: { encoding?: unknown } = typeof given === "string" ? { encoding: given } : (given ?? {});
  if (typeof options !== "object") throw argumentError("ERR_INVALID_ARG_TYPE", "options", "a string or an object", given);
  const encoding = options.encoding ?? "buffer";
  if (encoding === "buffer" || Buffer.isEncoding(encoding as string)) return options as Partial<Options>;
  throw argumentError("ERR_INVALID_ARG_VALUE", "encoding", "an encoding of Buffer", encoding);
}

export function viewOf(buffer: unknown, offset?: unknown, length?: unknown): Buffer {
  if (!ArrayBuffer.isView(buffer)) throw argumentError("ERR_INVALID_ARG_TYPE", "buffer", "a Buffer, TypedArray or DataView", buffer);
  const start = integerOf("offset", offset ?? 0, 0, buffer.byteLength);
  const left = buffer.byteLength - start;
  return Buffer.from(buffer.buffer, buffer.byteOffset + start, integerOf("length", length ?? left, 0, left));
}

export function chunksOf(data: unknown): Iterable<unknown> | AsyncIterable<unknown> {
  if (typeof data === "string" || ArrayBuffer.isView(data)) return [data];
  if (typeof data === "object" && data !== null && (Symbol.iterator in data || Symbol.asyncIterator in data))
    return data as Iterable<unknown>;
  throw argumentError("ERR_INVALID_ARG_TYPE", "data", "a string, a Buffer or an iterable of them", data);
}
