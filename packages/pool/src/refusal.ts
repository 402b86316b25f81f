/** Errors of a pool name their own next step, because the default steps are about servers. */
import { CfsError, type ErrorCode } from "@cfs/core";
import { getSystemErrorMessage } from "node:util";

export function refusal(code: ErrorCode, message: string, next: string): CfsError {
  return new CfsError(code, message, { details: { next } });
}

/** The words for a negative result of a `FileBatch`. */
export function errnoText(result: number): string {
  return result === -117 ? "wrong checksum" : getSystemErrorMessage(result);
}

/** The first negative result, or 0. */
export function firstError(results: Float64Array, begin = 0, end: number = results.length): number {
  for (let index = begin; index < end; index++) if ((results[index] as number) < 0) return results[index] as number;
  return 0;
}

export function mustSucceed(results: Float64Array, what: string): void {
  const error = firstError(results);
  if (error < 0) throw CfsError.fromErrno(-error, `${what}: ${errnoText(error)}`, { details: { next: "check this drive" } });
}

/** Maps the errors of Node's own calls. Defects stay as they are. */
export function fromSystem(reason: unknown): unknown {
  const { errno, syscall, message } = reason as NodeJS.ErrnoException;
  if (errno === undefined || syscall === undefined) return reason;
  return CfsError.fromErrno(-errno, message.replace(/^E[A-Z]+: /, ""), { details: { next: "check this path and its permissions" } });
}
