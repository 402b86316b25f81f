/**
 * Answers the requests about range leases. The table decides; here is what it must know of the
 * file.
 */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { pauseMs } from "@cfs/guesses";
import { capabilityName, isRetained, isSealed, setGid, setUid } from "@cfs/namespace";
import type { RangeAnswer, RangeRequest } from "@cfs/namespace";
import { encodeRangeAnswer } from "../format/range-format.ts";
import type { RangeAsk } from "../leases/range-table.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { withWait } from "./replies.ts";
import type { SendReply } from "./replies.ts";
import { findLog } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

export interface RangeRequestsParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>;
  readonly sharing: Sharing;
}

const notNow = { kind: "refused", restMs: 0 } as const;
const notSoon = { kind: "refused", restMs: pauseMs } as const;

export function answerRange(parts: RangeRequestsParts, request: RangeRequest, session: ClientId, send: SendReply): (() => void) | null {
  const { sharing } = parts;
  const answer = (given: RangeAnswer): void => send({ errno: 0, body: encodeRangeAnswer(given) }, [], null);
  if (request.kind === "releaseRange") {
    sharing.rangeLeases.releaseRange(session, request);
    answer({ kind: "ended" });
    return null;
  }
  if (sharing.leases.isReadOnly || !sharing.leases.sharesWork(session)) {
    answer(notSoon);
    return null;
  }
  // The file may leave the tree of a tenant while the request waits.
  const look: RangeAsk["look"] = () => (sharing.leases.reaches.covers(session, request.ino) ? lookAt(parts, request.ino) : notNow);
  const ask: RangeAsk = { session, request, answer, look };
  return withWait((wait) => {
    sharing.whenSettled(() => (wait.isOver ? undefined : sharing.rangeLeases.ask(ask)), request.ino);
    return () => sharing.rangeLeases.cancel(ask);
  });
}

/** Writes commute only if they change nothing but extents, the size and the times. */
function lookAt({ shards }: RangeRequestsParts, ino: InodeNumber): ReturnType<RangeAsk["look"]> {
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
