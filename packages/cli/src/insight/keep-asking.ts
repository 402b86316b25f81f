/** For commands that watch a cluster until they are stopped: they outlast its fail-overs. */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { withAdmin } from "../admin/admin-client.ts";
import type { AdminClient } from "../admin/admin-client.ts";
import type { ServerAddress } from "../input/parse.ts";

const passing: ReadonlySet<ErrorCode> = new Set(["UNREACHABLE", "TIMED_OUT", "AGAIN", "BUSY", "INTERRUPTED"]);
const retryMs = 1_000;

export interface Asking {
  readonly server: ServerAddress;
  readonly signal: AbortSignal;
  /** One question with its output. It waits as long as it should before the next. */
  readonly ask: (admin: AdminClient) => Promise<void>;
  /** Called once for each time that the answers stop. */
  readonly onTrouble: (reason: CfsError) => void;
}

/** Ends only by throwing. A failure before the first answer is final. */
export async function keepAsking({ server, signal, ask, onTrouble }: Asking): Promise<never> {
  const state = { hasAnswered: false, isTroubled: false };
  const askOn = async (admin: AdminClient): Promise<never> => {
    for (;;) {
      await ask(admin);
      [state.hasAnswered, state.isTroubled] = [true, false];
    }
  };
  for (; ; await delay(retryMs, undefined, { signal })) {
    try {
      await withAdmin(server, { signal }, askOn, { mayAskAny: state.hasAnswered });
    } catch (reason) {
      signal.throwIfAborted();
      if (!state.hasAnswered || !(reason instanceof CfsError) || !passing.has(reason.code)) throw reason;
      if (!state.isTroubled) onTrouble(reason);
      state.isTroubled = true;
    }
  }
}
