/**
 * Defects: exceptions that show that cfs itself is wrong, such as a failed assertion or a
 * TypeError. No second attempt cures one, and a program that is wrong about its own state must not
 * go on deleting data.
 */

export const defects: {
  /**
   * Hears of a defect before any `catch` can hide it. A server ends its process here. Other
   * programs fail the one request, because their end would take a mount from all its users.
   */
  onDefect: ((defect: Error) => void) | null;
} = { onDefect: null };

const defectKinds: readonly ErrorConstructor[] = [TypeError, RangeError, ReferenceError];

export function isDefect(reason: unknown): reason is Error {
  if (!(reason instanceof Error)) return false;
  if (reason.name === "AssertionError") return true;
  // Node rejects wrong input with these classes too, such as a URL or a path, but adds a code.
  const { code = "ERR_INVALID_ARG_TYPE" } = reason as { readonly code?: unknown };
  return code === "ERR_INVALID_ARG_TYPE" && defectKinds.some((kind) => reason instanceof kind);
}
