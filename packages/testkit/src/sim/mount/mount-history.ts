/**
 * What all mounts did and saw, and what of it must be so after crashes.
 *
 * A mount is answered before its change is durable. So when a session ends, the commands that the
 * log did not get of it never happened; what its mount saw after the first of them says nothing.
 * Each shard can lose other commands, and the history watches which ones it applies. The same holds
 * for the late commands of a suspended session, which others replace (late-watch.ts). Everything
 * else must fit one order of all mounts, as if there had been no crash at all.
 */
import type { ClientId } from "@cfs/core";

import type { KvState } from "@cfs/namespace";
import { checkLinearizable, History } from "../../linearizability/index.ts";
import type { Operation } from "../../linearizability/index.ts";
import { SafetyViolation } from "../violation.ts";
import { mountModel } from "./mount-model.ts";
import type { Input, Output } from "./mount-model.ts";
import { withoutExplained } from "./open-changes.ts";

export interface Deed {
  readonly operation: Operation<Input, Output>;
  /** Of the session that its last command was sent in, or that answered it. */
  clientId: ClientId;
  /** The last command that was sent for it; 0: none. */
  ownSeq: number;
  /** The last command that the mount had sent when it was answered. */
  seenSeq: number;
}

/** The commands of one session. */
interface Commands {
  /** The home shard of each, from the first. */
  readonly homes: number[];
  /** By shard: the last one that it has applied. */
  readonly applied: Map<number, number>;
  /** Late ones: they are never applied under their number. */
  readonly withdrawn: Set<number>;
  /** Access times and reaps, and whether the mount may have given them up. */
  readonly dispensable: Map<number, boolean>;
  /** So many are applied or withdrawn without a gap. */
  count: number;
}

function isApplied({ homes, applied, withdrawn, dispensable }: Commands, seq: number): boolean {
  return !withdrawn.has(seq) && (dispensable.get(seq) === true || seq <= (applied.get(homes[seq - 1] ?? -1) ?? 0));
}

function advance(commands: Commands): void {
  while (commands.withdrawn.has(commands.count + 1) || isApplied(commands, commands.count + 1)) commands.count++;
}

export class MountHistory {
  checkCount = 0;
  answeredCount = 0;
  readonly #history: History<Input, Output> = new History();
  #deeds: Deed[] = [];
  readonly #sessions: Map<ClientId, Commands> = new Map();

  call(mount: number, clientId: ClientId, input: Input): Deed {
    const deed = { operation: this.#history.call(mount, input), clientId, ownSeq: 0, seenSeq: 0 };
    this.#deeds.push(deed);
    return deed;
  }

  answer(deed: Deed, output: Output, clientId: ClientId, seenSeq: number): void {
    if (deed.ownSeq === 0) deed.clientId = clientId;
    deed.seenSeq = seenSeq;
    this.#history.answer(deed.operation, output);
    this.answeredCount++;
  }

  #of(clientId: ClientId): Commands {
    const commands: Commands = this.#sessions.get(clientId) ?? {
      homes: [],
      applied: new Map(),
      withdrawn: new Set(),
      dispensable: new Map(),
      count: 0,
    };
    this.#sessions.set(clientId, commands);
    return commands;
  }

  submitted(clientId: ClientId, shard: number, isDispensable = false): void {
    const { homes, dispensable } = this.#of(clientId);
    homes.push(shard);
    if (isDispensable) dispensable.set(homes.length, false);
  }

  /** These shards need not apply the access times and reaps of the client. */
  givenUp(clientId: ClientId, isDark: (shard: number) => boolean): void {
    const commands = this.#of(clientId);
    for (const seq of commands.dispensable.keys()) if (isDark(commands.homes[seq - 1] ?? 0)) commands.dispensable.set(seq, true);
    advance(commands);
  }

  applied(clientId: ClientId, shard: number, seq: number): void {
    const commands = this.#of(clientId);
    commands.applied.set(shard, Math.max(seq, commands.applied.get(shard) ?? 0));
    advance(commands);
  }

  isApplied(clientId: ClientId, seq: number): boolean {
    return isApplied(this.#of(clientId), seq);
  }

  isWithdrawn(clientId: ClientId, seq: number): boolean {
    return this.#of(clientId).withdrawn.has(seq);
  }

  /** The mount has heard that its session was suspended. Returns the commands that are late now. */
  withdraw(clientId: ClientId): number[] {
    const commands = this.#of(clientId);
    const late = commands.homes.map((_, at) => at + 1).filter((seq) => !commands.withdrawn.has(seq) && !isApplied(commands, seq));
    for (const seq of late) commands.withdrawn.add(seq);
    advance(commands);
    const sawLate = (deed: Deed): boolean => deed.clientId === clientId && deed.ownSeq === 0 && deed.seenSeq >= (late[0] ?? Infinity);
    this.#deeds = this.#deeds.filter((deed) => !sawLate(deed));
    return late;
  }

  /** Everything of the client up to `seq` is durable, as it was told. */
  promised(clientId: ClientId, seq: number): void {
    this.checkCount++;
    const { count } = this.#of(clientId);
    if (count < seq)
      throw new SafetyViolation("durable commands", `client ${clientId} was told that ${seq} are durable, but the servers have ${count}`);
  }

  /** A node begins to serve the shard: it must have everything that any replica has applied. */
  found(shard: number, state: KvState): void {
    for (const [clientId, { applied }] of this.#sessions) {
      this.checkCount++;
      if ((state.session(clientId)?.seq ?? Infinity) < (applied.get(shard) ?? 0))
        throw new SafetyViolation("durable commands", `shard ${shard} has lost commands of client ${clientId}`);
    }
  }

  judge(): void {
    const kept = this.#deeds.filter((deed) => {
      const commands = this.#of(deed.clientId);
      if (deed.ownSeq > 0) return isApplied(commands, deed.ownSeq);
      return deed.operation.answeredAt !== null && deed.seenSeq <= commands.count;
    });
    this.checkCount += kept.length;
    judgeMounts(kept.map(({ operation }) => operation));
  }
}

/** Throws unless one order of all operations explains what the mounts saw. */
export function judgeMounts(operations: readonly Operation<Input, Output>[], turnsMax: number = 3_000_000): void {
  const verdict = checkLinearizable(mountModel, withoutExplained(operations, turnsMax), { turnsMax });
  if (verdict.kind === "linearizable") return;
  if (verdict.kind === "unknown") throw new SafetyViolation("search", `gave up on ${verdict.object} after ${verdict.turns} turns`);
  const shown = [...verdict.placed.slice(-4), ...verdict.stuck].map((operation) => JSON.stringify(operation)).join("\n  ");
  throw new SafetyViolation("linearizability", `no order explains what mounts saw of ${verdict.object}:\n  ${shown}`);
}
