/** For work whose failure can be a normal outcome, such as a name that is missing. */
import { CfsError } from "./errors.ts";
import type { ErrorCode } from "./errors.ts";

/** Null if `work` fails with one of the codes. */
export async function unless<Result>(codes: readonly ErrorCode[], work: () => Result | Promise<Result>): Promise<Result | null> {
  try {
    return await work();
  } catch (reason) {
    if (codes.includes(CfsError.from(reason).code)) return null;
    throw reason;
  }
}
