/** No call waits for this work of a guess. It handles the errors that it expects. */
export function runAside(work: Promise<void>): void {
  // oxlint-disable-next-line typescript/no-floating-promises -- A defect must stay uncaught.
  work.finally(() => undefined);
}
