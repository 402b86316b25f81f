/** For a user's own store. All that this file exports is public. */
import type { Store } from "./store-api.ts";
import { runStoreSuite } from "./store-suite.ts";

export type * from "./store-api.ts";

/**
 * The conformance suite. Each call of `open` opens the same storage again, which holds nothing of
 * value. Resolves with the names of the checks that have run, and rejects if one has failed.
 */
export function checkStore(open: () => Store | Promise<Store>): Promise<string[]> {
  return runStoreSuite(open);
}
