/**
 * Applies one entry of the replicated log: the command, and the order of the session that sent it.
 *
 * A client numbers its commands 1, 2, 3 … for each shard. An entry is carried out only when it is
 * the next of its session. One that the state has already is skipped, with the same outcome: after
 * a change of leader the log may hold a command twice. One that leaves a gap is rejected: what came
 * before it was lost with the old leader, and the client sends it again first. A command that fails
 * uses its number too. So each command takes effect exactly once, in order.
 *
 * A command that needs records of other shards, or what a transaction has locked, is postponed: it
 * changes nothing and does not use its number.
 */
import type { ClientId } from "@cfs/core";
import { applyCommand } from "./apply.ts";
import type { Command } from "./commands.ts";
import { applyGroup, brokenOff } from "./operations/group.ts";
import { fail, postponed } from "./outcome.ts";
import type { KvState } from "./state/kv-state.ts";
import { failuresMax } from "./state/records.ts";
import type { Session } from "./state/records.ts";
import { NotCached } from "./state/state.ts";
import type { ApplyContext, Outcome } from "./state/state.ts";
import { isInTheWay } from "./transaction/in-the-way.ts";

/** A command, and whose it is. */
export interface SentCommand {
  /** Null for commands of the server itself. */
  readonly clientId: ClientId | null;
  /** The client's sequence number, the last one that the command stands for; 0 without a client. */
  readonly seq: number;
  /**
   * How many commands of the client it stands for: 1, or more for writes that went into one
   * segment, or when commands between them went to other shards. 0 without a client.
   */
  readonly seqCount: number;
  readonly command: Command;
}

export interface Entry extends SentCommand {
  /** The writes of a bundle share a payload. Default 0. */
  readonly payloadOffsetBytes?: number;
}

/** Index and term of the entry in the log. */
export interface EntryPlace {
  readonly index: number;
  readonly term: number;
}

export function applyEntry(state: KvState, entry: Entry, { index, term }: EntryPlace): Outcome {
  state.prefetcher.endRehearsal();
  const { clientId, seq, command, payloadOffsetBytes = 0 } = entry;
  const context = { clientId, payloadIndex: index, payloadOffsetBytes, term };
  if (clientId === null) return applyHere(state, command, context);
  const session = state.session(clientId);
  if (session === null) return fail("STALE_HANDLE");
  if (seq <= session.seq) return command.type === "group" ? brokenOff() : formerOutcome(session, seq);
  if (seq - entry.seqCount !== session.seq) return fail("AGAIN");
  if (command.type === "group")
    return applyGroup(state, command, {
      isLocked: (member) => isLocked(state, member, context),
      apply: (member) => {
        const seqCount = member.seq - (state.session(clientId)?.seq ?? 0);
        return applyEntry(state, { clientId, seq: member.seq, seqCount, command: member.command }, { index, term });
      },
    });
  const outcome = applyHere(state, command, context);
  if (outcome.postponed !== undefined) return outcome;
  state.setSession(clientId, session);
  session.seq = seq;
  if (outcome.errno !== 0) session.failures = [...session.failures.slice(1 - failuresMax), { seq, errno: outcome.errno }];
  return outcome;
}

/**
 * A command before all failures that a full list remembers may have failed too. It must not count
 * as done.
 */
function formerOutcome({ failures }: Session, seq: number): Outcome {
  if (failures.length === failuresMax && seq < (failures[0]?.seq ?? 0)) return fail("IO");
  return { errno: failures.find((failure) => failure.seq === seq)?.errno ?? 0 };
}

function isLocked(state: KvState, command: Command, context: ApplyContext): boolean {
  try {
    return isInTheWay(state, command, context);
  } catch (reason) {
    if (reason instanceof NotCached) return false;
    throw reason;
  }
}

function applyHere(state: KvState, command: Command, context: ApplyContext): Outcome {
  try {
    return isInTheWay(state, command, context) ? postponed.locked : applyCommand(state, command, context);
  } catch (reason) {
    if (reason instanceof NotCached) return postponed.elsewhere;
    throw reason;
  }
}
