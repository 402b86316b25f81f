/**
 * From a failure to the gRPC status that CSI prescribes for it. Kubernetes decides by the code
 * whether it repeats a call, and `kubectl describe` shows the message.
 */
import { CfsError, shownText, UsageError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { status } from "@grpc/grpc-js";

export type StatusName = Exclude<keyof typeof status, "OK">;

/** The codes that are missing here become INTERNAL. */
const statusByCode: Readonly<Partial<Record<ErrorCode, StatusName>>> = {
  INVALID: "INVALID_ARGUMENT",
  NAME_TOO_LONG: "INVALID_ARGUMENT",
  NOT_SUPPORTED: "INVALID_ARGUMENT",
  TOO_BIG: "INVALID_ARGUMENT",
  NOT_FOUND: "NOT_FOUND",
  NOT_DIRECTORY: "NOT_FOUND",
  EXISTS: "ALREADY_EXISTS",
  RANGE: "OUT_OF_RANGE",
  FILE_TOO_LARGE: "OUT_OF_RANGE",
  NO_SPACE: "RESOURCE_EXHAUSTED",
  QUOTA: "RESOURCE_EXHAUSTED",
  BUSY: "FAILED_PRECONDITION",
  NOT_EMPTY: "FAILED_PRECONDITION",
  READ_ONLY: "FAILED_PRECONDITION",
  AGAIN: "ABORTED",
  INTERRUPTED: "UNAVAILABLE",
  UNREACHABLE: "UNAVAILABLE",
  TIMED_OUT: "DEADLINE_EXCEEDED",
  NOT_PERMITTED: "PERMISSION_DENIED",
  ACCESS_DENIED: "PERMISSION_DENIED",
  NO_KEY: "UNAUTHENTICATED",
  KEY_EXPIRED: "UNAUTHENTICATED",
  KEY_REVOKED: "UNAUTHENTICATED",
  KEY_REJECTED: "UNAUTHENTICATED",
  NOT_IMPLEMENTED: "UNIMPLEMENTED",
};

/** The message travels in an HTTP/2 header. */
const messageLengthMax = 1024;

export function statusOf(reason: unknown): { readonly name: StatusName; readonly message: string } {
  const { code, text, details } = reason instanceof UsageError ? refusal("INVALID", reason.message, reason.next) : CfsError.from(reason);
  const next = String(details["next"] ?? "");
  const message = shownText(next === "" ? text : `${text}; ${next}`).slice(0, messageLengthMax);
  return { name: statusByCode[code] ?? "INTERNAL", message: message.toWellFormed() };
}

export function refusal(code: ErrorCode, cause: string, next: string): CfsError {
  return new CfsError(code, cause, { details: { next } });
}

/** A caller's text in a message. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 140 ? `${text.slice(0, 140)}...` : text);
}

/** For a field that CSI requires. */
export function required<Value>(value: Value | null, field: string): Value {
  if (value !== null && value !== "" && !(Array.isArray(value) && value.length === 0)) return value;
  throw refusal("INVALID", `the request has no ${field}`, "the caller must set this field");
}

/** After such a failure Kubernetes takes it that the work may go on, and repeats the call. */
export function isPassing(reason: unknown): boolean {
  return ["ABORTED", "UNAVAILABLE", "DEADLINE_EXCEEDED"].includes(statusOf(reason).name);
}
