/**
 * A command of a user that the process of a mount carries out, such as `cfs trash restore`.
 *
 * The command sends one JSON line with a method and its arguments. The mount answers with JSON
 * lines: progress and items, and then a result or an error. To close the connection cancels it.
 * Invariant: the arguments are the word of any local user. The kernel says who calls.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode, Name } from "@cfs/core";
import type { Caller } from "@cfs/vfs";

export interface MountCall {
  readonly args: CallArguments;
  /** The bytes behind the line, whose field `bodyBytes` counts them. */
  readonly body: Uint8Array;
  /** As the file system stores it. It has its groups, so the vfs judges all that it does. */
  readonly caller: Caller & { readonly groups: readonly number[] };
  /** On this machine, the caller is root or the user who has mounted. */
  readonly isOwner: boolean;
  /** Aborts when the command has gone, or the mount ends. */
  readonly signal: AbortSignal;
  /** Call it as often as you like. It is dropped while the command does not read. */
  readonly progress: (value: object) => void;
  /** One item of a long result. It waits while the command does not read. */
  readonly send: (item: object) => Promise<void>;
}

export type CallMethods = Readonly<Record<string, (call: MountCall) => Promise<object>>>;

export type CallReply =
  | { readonly type: "progress" | "item" | "result"; readonly value: object }
  | { readonly type: "error"; readonly code: ErrorCode; readonly text: string; readonly next: string | null };

export const requestBytesMax: number = 64 << 10;
const bodyBytesMax: number = 2 << 20;
const nameBytesMax = 255;

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function parseCall(line: string): { readonly method: string; readonly args: CallArguments; readonly bodyBytes: number } {
  let request: unknown;
  try {
    request = JSON.parse(line);
  } catch (cause) {
    throw new CfsError("INVALID", "the request to the mount is no JSON", { cause });
  }
  if (!isObject(request) || typeof request["method"] !== "string" || !isObject(request["args"]))
    throw new CfsError("INVALID", "the request to the mount lacks its method or its arguments");
  const bodyBytes = "bodyBytes" in request ? new CallArguments(request).count("bodyBytes") : 0;
  if (bodyBytes > bodyBytesMax) throw new CfsError("TOO_BIG", `the body of a request to a mount has at most ${bodyBytesMax} bytes`);
  return { method: request["method"], args: new CallArguments(request["args"]), bodyBytes };
}

/** Each getter throws INVALID for a value of another kind. */
export class CallArguments {
  readonly #values: Readonly<Record<string, unknown>>;

  constructor(values: Readonly<Record<string, unknown>>) {
    this.#values = values;
  }

  has(key: string): boolean {
    return (this.#values[key] ?? null) !== null;
  }

  text(key: string): string {
    const value = this.#values[key];
    return typeof value === "string" ? value : wrong(key, "a text");
  }

  /** False when it is missing. */
  flag(key: string): boolean {
    const value = this.#values[key] ?? false;
    return typeof value === "boolean" ? value : wrong(key, "true or false");
  }

  count(key: string): number {
    const value = this.#values[key];
    return typeof value === "number" && Number.isSafeInteger(value) && value >= 0 ? value : wrong(key, "a whole number");
  }

  /** The names of a path from the root of the mount. */
  path(key: string): Name[] {
    return this.#namesOf(key, Buffer.from(this.text(key)).toString("latin1"));
  }

  /** The same from a text in which each character is one byte. */
  bytePath(key: string): Name[] {
    const text = this.text(key);
    return /[\u0100-\uffff]/.test(text) ? wrong(key, "a text of bytes") : this.#namesOf(key, text);
  }

  #namesOf(key: string, path: string): Name[] {
    const names = path.split("/");
    if (names.some((name) => name === "." || name === ".." || name.includes("\0"))) wrong(key, "a path without . and ..");
    if (names.some((name) => name.length > nameBytesMax)) throw new CfsError("NAME_TOO_LONG", `a name has at most ${nameBytesMax} bytes`);
    return names.filter((name) => name !== "") as Name[];
  }
}

function wrong(key: string, kind: string): never {
  throw new CfsError("INVALID", `the argument ${key} must be ${kind}`);
}
