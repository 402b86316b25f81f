/** Errors of system calls, without the paths below /proc that the calls have used. */
import { constants } from "node:os";
import { getSystemErrorMap } from "node:util";
import { CfsError, errnoName } from "@cfs/core";

export function systemError(errno: number, what: string): CfsError {
  if (errno === constants.errno.ENOTCONN)
    return new CfsError("UNREACHABLE", "the mount has ended", { details: { next: "mount it again, and repeat the command" } });
  const cause = errno === constants.errno.EDQUOT ? "the quota is full" : (getSystemErrorMap().get(-errno)?.[1] ?? errnoName(errno));
  return CfsError.fromErrno(errno, `cannot ${what}: ${cause}`);
}

export function errorOf(reason: unknown, what?: string): CfsError {
  const { errno, syscall } = reason as NodeJS.ErrnoException;
  return errno === undefined || syscall === undefined ? CfsError.from(reason) : systemError(Math.abs(errno), what ?? syscall);
}

/** Of a call in a `FileBatch`. */
export function mustSucceed(result: number | undefined, what: string): void {
  if (result !== undefined && result < 0) throw systemError(-result, what);
}
