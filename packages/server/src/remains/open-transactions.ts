/**
 * Ends the transactions that were under way at a disaster. One counts if its home shard has the
 * decision. Where a shard is lost or behind, the walk of the tree finds the half that is left.
 */
import { applyCommand, isSameTransaction } from "@cfs/namespace";
import type { Command, KvState } from "@cfs/namespace";

/** Applies a command of a server without a log. Returns its errno. */
export function applyOffline(state: KvState, command: Command): number {
  return applyCommand(state, command, { clientId: null, payloadIndex: null }).errno;
}

export function endTransactions(states: readonly (KvState | undefined)[]): void {
  const present = states.filter((state) => state !== undefined);
  for (const state of present) {
    for (const { id } of state.transactions().prepared) {
      const isCommitted = states[id.shard]?.transactions().decisions.some((decision) => isSameTransaction(decision.id, id)) === true;
      applyOffline(state, { type: "finish", id, isCommitted });
    }
  }
  for (const state of present) for (const { id } of state.transactions().decisions) applyOffline(state, { type: "forget", id });
}
