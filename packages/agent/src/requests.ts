/** The calls of the protocol, with a limit for each field. A path has a character for each byte. */
import { CfsError } from "@cfs/core";
import type { Frame } from "./frame-format.ts";

type Reader<Value> = (value: unknown, name: string) => Value;
type Read<Readers> = { readonly [Key in keyof Readers]: Readers[Key] extends Reader<infer Value> ? Value : never };

const itemsMax = 4096;
export const markBytesMax = 4096;

function refuse(name: string, wanted: string): never {
  throw new CfsError("INVALID", `${name} must be ${wanted}`);
}

function integer(min: number, max: number = Number.MAX_SAFE_INTEGER): Reader<number> {
  return (value, name) =>
    typeof value === "number" && Number.isInteger(value) && value >= min && value <= max ? value : refuse(name, `from ${min} to ${max}`);
}

function text(lengthMax: number): Reader<string> {
  return (value, name) =>
    typeof value === "string" && value.length <= lengthMax ? value : refuse(name, `a text of at most ${lengthMax} characters`);
}

function optional<Value>(read: Reader<Value>): Reader<Value | undefined> {
  return (value, name) => (value === undefined || value === null ? undefined : read(value, name));
}

function list<Value>(read: Reader<Value>): Reader<readonly Value[]> {
  return (value, name) =>
    Array.isArray(value) && value.length <= itemsMax ? value.map((one) => read(one, name)) : refuse(name, `at most ${itemsMax} items`);
}

function record<Readers extends Record<string, Reader<unknown>>>(readers: Readers): Reader<Read<Readers>> {
  const entries = Object.entries(readers);
  return (value, name) => {
    if (typeof value !== "object" || value === null) refuse(name, "an object");
    const result: Record<string, unknown> = {};
    for (const [key, read] of entries) result[key] = read((value as Frame["head"])[key], key);
    return result as Read<Readers>;
  };
}

export interface WindowOffer {
  readonly pid: number;
  readonly fd: number;
  readonly nonce: string;
}

export interface Settings {
  readonly server: string | undefined;
  readonly token: string | undefined;
  readonly cacheDir: string | undefined;
  readonly cacheSize: string | undefined;
}

/** As in a slice of Python, a negative offset counts from the end. */
export interface Range {
  readonly path: Buffer;
  readonly start: number;
  readonly end: number;
}

/** The end of the last write that no sync covers. A successor checks that it has arrived. */
export interface WriteMark {
  readonly end: number;
  readonly lengthBytes: number;
  readonly crc: number;
}

type AtPath = { readonly path: Buffer };
type TwoPaths = AtPath & { readonly target: Buffer };
type Noted<Note> = { readonly note: Note | undefined };

/** All that a successor needs to open the file again. */
export interface FileName extends AtPath {
  readonly file: { readonly id: string; readonly ino: string; readonly key: string | undefined; readonly flags: string };
  readonly unsynced: WriteMark | undefined;
}

export interface Requests {
  hello: { readonly version: number; readonly owner: string; readonly settings: Settings; readonly window: WindowOffer | undefined };
  ping: object;
  areOwnServers: { readonly servers: string };
  stat: { readonly paths: readonly Buffer[]; readonly follows: boolean | undefined };
  resolve: AtPath;
  list: AtPath;
  cat: { readonly ranges: readonly Range[] };
  /** `replaces`: the new file is a draft, and will get this path. */
  open: AtPath & { readonly flags: string; readonly replaces: Buffer | undefined } & Noted<string>;
  read: FileName & Range;
  write: FileName & { readonly start: number } & Noted<number>;
  size: FileName;
  truncate: FileName & { readonly size: number };
  sync: FileName;
  close: FileName & { readonly syncs: boolean };
  mkdir: AtPath & { readonly makesParents: boolean; readonly mayExist: boolean } & Noted<string>;
  remove: { readonly paths: readonly Buffer[]; readonly kind: string } & Noted<readonly string[]>;
  rename: TwoPaths & Noted<string>;
  renameToNew: TwoPaths & Noted<string>;
  copy: TwoPaths;
  copyLink: TwoPaths;
  chmod: AtPath & { readonly mode: number };
  touch: AtPath;
  clone: TwoPaths & Noted<string>;
  warmup: AtPath;
  changes: AtPath & { readonly since: string | undefined; readonly follows: boolean };
  createSnapshot: AtPath & { readonly name: string } & Noted<boolean>;
  listSnapshots: object;
  deleteSnapshot: { readonly name: string } & Noted<number>;
}

function matching(pattern: RegExp, wanted: string): Reader<string> {
  return (value, name) => (typeof value === "string" && pattern.test(value) ? value : refuse(name, wanted));
}

const [count, offset, word, setting] = [integer(0), integer(-Number.MAX_SAFE_INTEGER), text(256), optional(text(65_536))];
const flags = matching(/^[rwax]\+?$/, "a mode of open");
const claim: Reader<boolean> = (value, name) => (typeof value === "boolean" ? value : refuse(name, "true or false"));
/** The library limits its length, so that a long path fails only its own item of a batch. */
const path: Reader<Buffer> = (value, name) =>
  typeof value === "string" && !/[\u0100-\uFFFF]/.test(value) ? Buffer.from(value, "latin1") : refuse(name, "bytes");
const range: Reader<Range> = (value, name) =>
  Array.isArray(value) ? { path: path(value[0], name), start: offset(value[1], name), end: offset(value[2], name) } : refuse(name, "lists");
const file = {
  path,
  file: record({ id: word, ino: word, key: optional(word), flags }),
  unsynced: optional(record({ end: count, lengthBytes: integer(0, markBytesMax), crc: count })),
};

const readers: { readonly [Call in keyof Requests]: Reader<Requests[Call]> } = {
  hello: record({
    version: count,
    owner: word,
    settings: record({ server: setting, token: setting, cacheDir: setting, cacheSize: setting }),
    window: optional(record({ pid: count, fd: count, nonce: word })),
  }),
  ping: record({}),
  areOwnServers: record({ servers: text(65_536) }),
  stat: record({ paths: list(path), follows: optional(claim) }),
  resolve: record({ path }),
  list: record({ path }),
  cat: record({ ranges: list(range) }),
  open: record({ path, flags, replaces: optional(path), note: optional(word) }),
  read: record({ ...file, start: count, end: count }),
  write: record({ ...file, start: count, note: optional(count) }),
  size: record(file),
  truncate: record({ ...file, size: count }),
  sync: record(file),
  close: record({ ...file, syncs: claim }),
  mkdir: record({ path, makesParents: claim, mayExist: claim, note: optional(word) }),
  remove: record({ paths: list(path), kind: matching(/^(?:file|directory|tree)$/, "file, directory or tree"), note: optional(list(word)) }),
  rename: record({ path, target: path, note: optional(word) }),
  renameToNew: record({ path, target: path, note: optional(word) }),
  copy: record({ path, target: path }),
  copyLink: record({ path, target: path }),
  chmod: record({ path, mode: integer(0, 0xff_ff) }),
  touch: record({ path }),
  clone: record({ path, target: path, note: optional(word) }),
  warmup: record({ path }),
  changes: record({ path, since: optional(word), follows: claim }),
  createSnapshot: record({ path, name: word, note: optional(claim) }),
  listSnapshots: record({}),
  deleteSnapshot: record({ name: word, note: optional(count) }),
};

export const callNames = Object.keys(readers) as readonly (keyof Requests)[];
export type Request = { [Call in keyof Requests]: { readonly call: Call; readonly fields: Requests[Call] } }[keyof Requests];

export function parseRequest(head: Frame["head"]): Request {
  const call = callNames.find((name) => name === head["call"]);
  if (call === undefined) throw new CfsError("NOT_IMPLEMENTED", "this cfs does not know the call; install the wheel of its release");
  return { call, fields: readers[call](head, call) } as Request;
}
