/**
 * The troubles that no story causes yet, and what a story would need. A new kind of trouble gets a
 * story, and no line here.
 */
import type { ReasonCode } from "../../packages/server/src/admin/reasons.ts";

const codesByNeed: Readonly<Record<string, readonly ReasonCode[]>> = {
  "nothing: it passes by itself, or with the cure of its cause": [
    "no-coordinator",
    "not-checked",
    "repair-waits",
    "state-copies",
    "server-behind",
  ],
  "a server that ends while it still answers": ["no-drive", "server-stopped"],
  "damage beyond the parity, or in the metadata": ["repair-failed", "state-damaged", "replica-differs", "logs-contradict", "voters-wait"],
  "a planted defect": ["worker-stuck"],
  "a server that is half dead": ["server-silent", "server-loses-packets", "server-overloaded"],
  "more servers, or certificates": ["shards-dark", "no-issuer"],
};

export const unfollowedCodes: readonly ReasonCode[] = Object.values(codesByNeed).flat();
