/** Errors in the shapes that `node:fs` gives them. */
import { getSystemErrorMap, inspect } from "node:util";
import { CfsError, errnoByCode, errnoName } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { Path } from "./api.ts";

export type Subject = readonly [syscall: string, path?: Path | undefined, dest?: Path];

const systemTexts = getSystemErrorMap();
/** Node does not know these. */
const linuxNames: Partial<Record<ErrorCode, string>> = {
  CORRUPT: "EUCLEAN",
  NO_KEY: "ENOKEY",
  KEY_EXPIRED: "EKEYEXPIRED",
  KEY_REVOKED: "EKEYREVOKED",
  KEY_REJECTED: "EKEYREJECTED",
};
/** For these calls, and for these codes, the text of cfs says more than that of the system. */
const ownCalls: ReadonlySet<string> = new Set(["connect", "clone", "warmup", "changes", "snapshot"]);
const explainedCodes: ReadonlySet<ErrorCode> = new Set(["IO", "QUOTA", "BAD_HANDLE", "NO_DEVICE"]);

export function codeName(code: ErrorCode): string {
  return linuxNames[code] ?? errnoName(errnoByCode[code]);
}

export function pathText(path: Path): string {
  return typeof path === "string" ? path : Buffer.from(path).toString();
}

/** Anything but a CfsError stays as it is: it may come from the caller's own iterator. */
export function nodeError(reason: unknown, [syscall, ...paths]: Subject): unknown {
  if (!(reason instanceof CfsError)) return reason;
  const [code, errno, { next }] = [codeName(reason.code), -reason.errno, reason.details];
  // A failed lookup has the bytes of the name in its text, and not its characters.
  const isMissingPath = reason.code === "NOT_FOUND" && paths.length > 0 && !next;
  const usual = (ownCalls.has(syscall) && !isMissingPath) || explainedCodes.has(reason.code) ? undefined : systemTexts.get(errno)?.[1];
  const texts = paths.flatMap((one) => (one === undefined ? [] : [pathText(one)]));
  const named = texts.map((text) => ` '${text}'`).join(" ->");
  const error = new Error(`${code}: ${usual ?? reason.text}, ${syscall}${named}${next ? `; ${next}` : ""}`, { cause: reason });
  const [path, dest] = texts;
  return Object.assign(error, { errno, code, syscall }, path !== undefined && { path }, dest !== undefined && { dest });
}

export function hasCode(reason: unknown, ...codes: ErrorCode[]): boolean {
  return reason instanceof CfsError && codes.includes(reason.code);
}

export function argumentError(
  code: "ERR_INVALID_ARG_TYPE" | "ERR_INVALID_ARG_VALUE" | "ERR_OUT_OF_RANGE",
  name: string,
  wanted: string,
  value: unknown,
): Error {
  const message = `"${name}" must be ${wanted}. Received ${inspect(value, { depth: 0, maxStringLength: 100, maxArrayLength: 5 })}`;
  return Object.assign(code === "ERR_OUT_OF_RANGE" ? new RangeError(message) : new TypeError(message), { code });
}

export function checkAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted !== true) return;
  throw Object.assign(new Error("The operation was aborted", { cause: signal.reason }), { name: "AbortError", code: "ABORT_ERR" });
}
