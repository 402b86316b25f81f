/**
 * Finds defects that the code under test survives.
 *
 * A server turns any exception into an error of its session, and the mount connects again. That
 * hides a failed assertion or a TypeError from all checkers, but it passes `CfsError.from`.
 */
import { CfsError } from "@cfs/core";

/** Reports each exception that is not a CfsError, until the returned function is called. */
export function watchDefects(report: (defect: unknown) => void): () => void {
  const from = CfsError.from.bind(CfsError);
  const before = Object.getOwnPropertyDescriptor(CfsError, "from") as PropertyDescriptor;
  CfsError.from = (reason) => {
    const error = from(reason);
    if (error.cause === reason) report(reason);
    return error;
  };
  return () => void Object.defineProperty(CfsError, "from", before);
}
