/** How a transaction reaches the shards of other nodes. */
import { BackOff, CfsError, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { decodeCommand, encodeCommand } from "@cfs/namespace";
import type { Fate, Missing, Outcome, RecordCopy, TransactionId } from "@cfs/namespace";
import type { ShardAccess } from "@cfs/replication";
import { isPassing } from "./team.ts";
import type { SendCall, Team } from "./team.ts";

export interface TransactionCalls {
  read(shard: number, wanted: Missing): Promise<RecordCopy>;
  readAll(shard: number, wanted: readonly Missing[]): Promise<readonly RecordCopy[]>;
  run(shard: number, command: Uint8Array): Promise<Outcome>;
  fateOf(id: TransactionId): Promise<Fate>;
  confirm(shard: number): Promise<void>;
}

function callsTo(own: (shard: number) => ShardAccess): TransactionCalls {
  return {
    read: (shard, wanted) => own(shard).read(wanted),
    readAll: (shard, wanted) => own(shard).readAll(wanted),
    run: (shard, command) => own(shard).run(decodeCommand(command)),
    fateOf: (id) => own(id.shard).fateOf(id),
    confirm: (shard) => own(shard).confirm(),
  };
}

function accessBy(shard: number, call: (name: keyof TransactionCalls, ...args: readonly unknown[]) => Promise<unknown>): ShardAccess {
  return {
    read: (wanted) => call("read", shard, wanted) as Promise<RecordCopy>,
    readAll: (wanted) => call("readAll", shard, wanted) as Promise<readonly RecordCopy[]>,
    run: (command) => call("run", shard, encodeCommand(command)) as Promise<Outcome>,
    fateOf: (id) => call("fateOf", id) as Promise<Fate>,
    confirm: () => call("confirm", shard) as Promise<void>,
  };
}

type Handler = (...args: readonly unknown[]) => Promise<unknown>;

export interface ShardCallsParts {
  readonly team: () => Team;
  /** Throws AGAIN unless this node leads the shard. */
  readonly own: (shard: number) => ShardAccess;
  readonly send: SendCall;
  readonly clock: Pick<Clock, "after">;
}

const [retryMs, retryMaxMs] = [2, 50];

/** Calls that follow their shard from roster to roster. Raft terms fence them. */
export class ShardCalls {
  readonly #parts: ShardCallsParts;
  readonly #waiting = new Set<{ readonly isVoid: () => boolean; readonly reject: (reason: CfsError) => void }>();

  constructor(parts: ShardCallsParts) {
    this.#parts = parts;
  }

  answer(name: string, args: readonly unknown[]): Promise<unknown> {
    const { own, team } = this.#parts;
    const run = (shard: number, bytes: Uint8Array): Promise<Outcome> => {
      const command = decodeCommand(bytes);
      // The old leader of a dark shard has missed the fences of sessions.
      if (command.type === "prepare" && team().isDark(command.crossing.id.shard))
        throw new CfsError("AGAIN", "the home of the transaction is dark");
      return own(shard).run(command);
    };
    const calls = { ...callsTo(own), run };
    if (!Object.hasOwn(calls, name)) throw new CfsError("NOT_SUPPORTED", `no shard answers ${name}`);
    return (calls[name as keyof TransactionCalls] as Handler)(...args);
  }

  access(shard: number, caller: { readonly isOver: boolean }): ShardAccess {
    const { own, team, clock } = this.#parts;
    const now = (): ShardAccess =>
      team().isOwn(shard) ? own(shard) : accessBy(shard, (name, ...args) => this.#send(shard, caller, name, args));
    const insist = async <Result>(call: () => Promise<Result>): Promise<Result> => {
      for (const pauses = new BackOff(retryMs, retryMaxMs); ; await pause(clock, pauses.next())) {
        try {
          return await call();
        } catch (reason) {
          if (caller.isOver || !isPassing(reason)) throw reason;
        }
      }
    };
    return {
      read: (wanted) => insist(() => now().read(wanted)),
      readAll: (wanted) => insist(() => now().readAll(wanted)),
      run: async (command) => now().run(command),
      fateOf: async (id) => now().fateOf(id),
      confirm: () => insist(() => now().confirm()),
    };
  }

  #send(shard: number, caller: { readonly isOver: boolean }, name: string, args: readonly unknown[]): Promise<unknown> {
    const { team, send } = this.#parts;
    return new Promise((resolve, reject) => {
      if (caller.isOver) throw new CfsError("AGAIN", "the shard of the caller has moved");
      const node = team().ownerOf(shard);
      const waiting = { reject, isVoid: () => caller.isOver || team().isDark(shard) || team().ownerOf(shard) !== node };
      this.#waiting.add(waiting);
      send(node, name, args)
        .finally(() => this.#waiting.delete(waiting))
        .then(resolve, reject);
    });
  }

  /** A shard has moved. Nobody waits for a node that may stand still. */
  review(): void {
    for (const waiting of this.#waiting)
      if (waiting.isVoid() && this.#waiting.delete(waiting)) waiting.reject(new CfsError("TIMED_OUT", "a shard has moved during a call"));
  }
}
