/**
 * Brings the reservations of NFS gateways to all nodes (session: reserved-locks.ts).
 *
 * Invariant: a node has a reservation before it frees the locks of that gateway, and before it
 * grants a range lock in a shard that it has taken. No other lock call needs the coordinator.
 */
import { CfsError, isDefect } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Reservation } from "@cfs/session";
import type { ShardLogs, Sharing } from "@cfs/session/server";
import type { CallsOf, Team } from "../shards/team.ts";

interface ReservationCalls {
  askReservations(node: number): Promise<void>;
  /** A call that is repeated can pass a later one. */
  takeReservations(number: number, binding: readonly Reservation[]): void;
}

export interface SpreadReservationsParts {
  readonly logs: ShardLogs;
  readonly sharing: Pick<Sharing, "reservations">;
  readonly clock: Pick<Clock, "after">;
}

/** No event marks the end of a reservation. */
const lookMs = 250;

/** The next roster begins anew. */
function giveUp(reason: unknown): void {
  if (isDefect(reason)) throw reason;
}

/** One for each node and roster. */
export class SpreadReservations {
  readonly #parts: SpreadReservationsParts;
  readonly #team: Team;
  readonly #callsOf: CallsOf<ReservationCalls>;
  /** On the coordinator: the last call to each node. */
  readonly #told = new Map<number, { readonly text: string; readonly done: Promise<void> }>();
  #toldCount = 0;
  #takenNumber = 0;
  #cancelLook: (() => void) | null = null;

  constructor(parts: SpreadReservationsParts, team: Team) {
    const { reservations } = parts.sharing;
    this.#parts = parts;
    this.#team = team;
    this.#callsOf = team.offer<ReservationCalls>({
      askReservations: (node) => this.tell([node]),
      takeReservations: (number, binding) => {
        if (number <= this.#takenNumber) return;
        this.#takenNumber = number;
        reservations.learn(binding);
      },
    });
    if (team.isCoordinator || reservations.needsNews) this.#callsOf(team.coordinator).askReservations(team.self).catch(giveUp);
    team.over.then(() => this.#cancelLook?.(), giveUp);
  }

  /** On the coordinator. Resolves when these nodes have the reservations that bind now. */
  async tell(nodes: readonly number[] = this.#team.present): Promise<void> {
    const { logs, sharing, clock } = this.#parts;
    this.#team.mustLast();
    if (logs.list[0] === null) throw new CfsError("AGAIN", "this server does not coordinate any more");
    const binding = sharing.reservations.binding();
    const text = JSON.stringify(binding);
    if (binding.length > 0)
      this.#cancelLook ??= clock.after(lookMs, () => {
        this.#cancelLook = null;
        this.tell().catch(giveUp);
      });
    const tellOne = (node: number): Promise<void> => {
      let told = this.#told.get(node);
      if (told?.text !== text)
        this.#told.set(node, (told = { text, done: this.#callsOf(node).takeReservations(++this.#toldCount, binding) }));
      return told.done;
    };
    await Promise.all(nodes.map(tellOne));
  }
}
