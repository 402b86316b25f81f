/**
 * Calls the mounts that a shard needs and that have not claimed it: they have closed an idle
 * connection, or the shard has moved. The call goes through the coordinator, which each mount
 * hears.
 */
import { CfsError, Periodic, stretchOf } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { returnMs } from "./active-session.ts";
import type { Departures } from "./departures.ts";
import type { SessionLinkParts } from "./link-owner.ts";
import type { Summon } from "./ports.ts";
import type { SessionTable } from "./session-table.ts";
import { logAt } from "./shard-logs.ts";

type SummonsParts = Pick<SessionLinkParts, "shards" | "others" | "sharing" | "clock" | "logger">;

const repeatMs = 250;

export class Summons {
  readonly #parts: SummonsParts;
  readonly #table: SessionTable;
  readonly #departures: Departures;
  readonly #repeats: Periodic;
  /** When each session was first and last called. */
  #called = new Map<ClientId, { readonly sinceMs: number; readonly lastMs: number; readonly text: string }>();
  #cancelSoon: (() => void) | null = null;
  #isClosed = false;

  constructor(parts: SummonsParts, table: SessionTable, departures: Departures) {
    this.#parts = parts;
    this.#table = table;
    this.#departures = departures;
    this.#repeats = new Periodic(parts, { intervalMs: repeatMs, failure: "calling a mount failed" }, () => this.#look());
  }

  /** Somebody may be needed. */
  soon(): void {
    if (this.#isClosed) return;
    this.#cancelSoon ??= this.#parts.clock.after(0, () => {
      this.#cancelSoon = null;
      if (this.#look() !== "done") this.#repeats.start();
    });
  }

  /** A new map: no call may have arrived so far, and this node may have missed the end of these. */
  restart(clientIds: ReadonlySet<ClientId>): void {
    this.#called.clear();
    this.#send([...clientIds].map((clientId) => ({ clientId, shards: [] })));
    this.soon();
  }

  #look(): void | "done" {
    const { sharing, shards: logs, clock } = this.#parts;
    const needed = new Map<ClientId, Set<number>>();
    for (const [clientId, shard] of sharing.needed()) {
      // The server's own work holds leases too, and has no record.
      const isSession = sharing.isExpected(clientId, shard) || (logs.list[shard]?.state.session(clientId) ?? null) !== null;
      if (isSession && !sharing.hears(clientId, shard)) needed.set(clientId, (needed.get(clientId) ?? new Set<number>()).add(shard));
    }
    const [nowMs, before, far] = [clock.monotonicMs(), this.#called, [] as Summon[]];
    this.#called = new Map();
    for (const [clientId, [...shards]] of needed) {
      const { sinceMs = nowMs, lastMs = nowMs, text = "" } = before.get(clientId) ?? {};
      const isDue = text !== shards.join() || nowMs - lastMs >= repeatMs / 2;
      this.#called.set(clientId, { sinceMs, lastMs: isDue ? nowMs : lastMs, text: shards.join() });
      if (!isDue) continue;
      const link = this.#table.get(clientId)?.link ?? null;
      if (link === null || nowMs > sinceMs) far.push({ clientId, shards });
      else link.summon(shards);
      if (nowMs - Math.max(sinceMs, link?.heardMs ?? 0) >= returnMs * stretchOf(clock))
        this.#departures.giveUp(clientId, "this client did not reach all servers in time");
    }
    this.#send(far);
    return needed.size === 0 ? "done" : undefined;
  }

  #send(summons: readonly Summon[]): void {
    if (summons.length === 0) return;
    const { others, logger } = this.#parts;
    const forget = async (clientId: ClientId): Promise<void> => {
      await this.#departures.fence(clientId, "the session of this client has ended", false);
      await this.#departures.forget(clientId);
    };
    others
      .summon(summons)
      .then((ended) => Promise.all(ended.map(forget)))
      .catch((reason: unknown) => logger.debug("mounts were not called", { reason: CfsError.from(reason).message }));
  }

  /** On the coordinator. Returns the sessions that have ended. */
  async deliver(summons: readonly Summon[]): Promise<ClientId[]> {
    const first = logAt(this.#parts.shards, 0);
    for (const { clientId, shards } of summons) {
      if (shards.length === 0 || first.state.session(clientId) === null) continue;
      this.#table.get(clientId)?.link?.summon(shards);
      this.#departures.noteNeeded(clientId);
    }
    const ended = summons.map(({ clientId }) => clientId).filter((clientId) => first.state.session(clientId) === null);
    // A coordinator that was replaced lacks the newest sessions.
    if (ended.length > 0) await first.confirm?.();
    return ended;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelSoon?.();
    return this.#repeats.close();
  }
}
