/** What differs between releases of Linux, and what INIT does not report. Pure. */

function isFrom(kernelRelease: string, firstMajor: number, firstMinor: number): boolean {
  const [major = 0, minor = 0] = kernelRelease.split(".").map((part) => Number.parseInt(part, 10));
  return major > firstMajor || (major === firstMajor && minor >= firstMinor);
}

/**
 * Linux 6.19 to 7.1 looks for a name before it takes the lock of the parent, and does not expire
 * missing names (commit c9ba789dad15, reverted in 7.2). So no message waits for the lock of a file.
 */
export function expiresLoosely(kernelRelease: string): boolean {
  return isFrom(kernelRelease, 6, 19) && !isFrom(kernelRelease, 7, 2);
}

/** The most that one lock of the page cache covers. From 7.4 on, a folio can fill a request. */
export function folioBytesMaxOf(kernelRelease: string, pageBytes: number): number {
  return isFrom(kernelRelease, 7, 4) ? Math.max(pageBytes, 1 << 20) : pageBytes;
}
