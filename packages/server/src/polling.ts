/**
 * Lets a lone server poll for the answer of a drive before it sleeps.
 *
 * A commit takes about as long as a core needs to fall asleep and to wake up again. Nodes of a
 * cluster do not poll: they wait for peers, which take longer and may share their cores.
 */
import { allowPolling, pollBeforeSleep } from "@cfs/native";
import { belongToCluster } from "@cfs/trust";

/** A fast drive completes a write or a flush in this time. */
const pollMicros = 150;

/** For the main thread of a server process, once. `data`: its drives. */
export function pollIfAlone(data: readonly string[]): void {
  if (!belongToCluster(data)) pollBeforeSleep(pollMicros);
}

/** A node has others. Nodes without certificates learn that only from their tables. */
export function stopPolling(): void {
  allowPolling(false);
}
