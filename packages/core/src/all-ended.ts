/** For work that borrows buffers: nothing of it may still run when its caller goes on. */

/** As Promise.all, but it waits for all of them also after a failure. */
export async function allEnded(work: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === "rejected") throw result.reason;
}
