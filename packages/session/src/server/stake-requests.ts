/** Answers the requests about stakes. The table decides; here is what it must know of the file. */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { pauseMs } from "@cfs/guesses";
import { capabilityName, isRetained, isSealed, setGid, setUid } from "@cfs/namespace";
import type { StakeAnswer, StakeRequest } from "@cfs/namespace";
import { encodeStakeAnswer } from "../format/stake-format.ts";
import type { StakeAsk } from "../stakes/stake-table.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { withWait } from "./replies.ts";
import type { SendReply } from "./replies.ts";
import { findLog } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

export interface StakeRequestsParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>;
  readonly sharing: Sharing;
}

const notNow = { kind: "refused", restMs: 0 } as const;
const notSoon = { kind: "refused", restMs: pauseMs } as const;

export function answerStake(parts: StakeRequestsParts, request: StakeRequest, session: ClientId, send: SendReply): (() => void) | null {
  const { sharing } = parts;
  const answer = (given: StakeAnswer): void => send({ errno: 0, body: encodeStakeAnswer(given) }, [], null);
  if (request.kind === "unstake") {
    sharing.stakes.unstake(session, request);
    answer({ kind: "ended" });
    return null;
  }
  if (sharing.leases.isReadOnly || !sharing.leases.sharesWork(session)) {
    answer(notSoon);
    return null;
  }
  // The file may leave the tree of a tenant while the request waits.
  const look: StakeAsk["look"] = () => (sharing.leases.reaches.covers(session, request.ino) ? lookAt(parts, request.ino) : notNow);
  const ask: StakeAsk = { session, request, answer, look };
  return withWait((wait) => {
    sharing.whenSettled(() => (wait.isOver ? undefined : sharing.stakes.ask(ask)), request.ino);
    return () => sharing.stakes.cancel(ask);
  });
}

/** Writes commute only if they change nothing but extents, the size and the times. */
function lookAt({ shards }: StakeRequestsParts, ino: InodeNumber): ReturnType<StakeAsk["look"]> {
  try {
    const log = findLog(shards, ino);
    const inode = log?.whenUnlocked(ino) === null ? log.state.inode(ino) : null;
    if (inode?.kind !== "file" || inode.inlineBytes > 0) return notNow;
    const hasPrivileges = (inode.mode & (setUid | setGid)) !== 0 || inode.xattrNames.includes(capabilityName);
    return hasPrivileges || isSealed(inode) || isRetained(inode) || inode.nlink === 0 ? notSoon : inode;
  } catch (reason) {
    // The mount fetches the inode next, and that answer reports the error.
    if (reason instanceof CfsError) return notNow;
    throw reason;
  }
}
