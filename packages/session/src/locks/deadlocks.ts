/**
 * Finds circles of fcntl waits that run through several nodes. A node reports its waits to the
 * coordinator when they have lasted for a while, and again when they change.
 *
 * Invariant: reports are old when they arrive. So a circle counts only if each of its nodes names
 * the same waits and locks once more. Then all of them existed at one moment. The coordinator
 * breaks one circle after the other, so each has one victim.
 * Source: the two-phase protocol of Ho and Ramamoorthy, 1982.
 */
import { CfsError, Serial, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { LockWaits, WaitEdge } from "./lock-waits.ts";

export interface DeadlockCalls {
  reportLockWaits(node: number, edges: readonly WaitEdge[]): Promise<void>;
  lockWaits(): Promise<readonly WaitEdge[]>;
  refuseLockWait(id: string): Promise<void>;
}

export interface DeadlocksParts {
  readonly team: { readonly self: number; readonly coordinator: number; readonly isOver: boolean };
  readonly callsOf: (node: number) => DeadlockCalls;
  readonly waits: LockWaits;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
}

type NodeEdge = WaitEdge & { readonly node: number };

/** Shorter waits cost no message. */
const lookMs = 200;
/** For one report. The nodes that were asked report again. */
const circlesMax = 64;

/** One for each node and roster. */
export class Deadlocks {
  readonly #parts: DeadlocksParts;
  /** On the coordinator. A wait that has ended stays here until a circle has it. */
  readonly #reports = new Map<number, readonly WaitEdge[]>();
  readonly #searches = new Serial();
  #reported = "";
  #isLooking = false;
  #wake = (): void => undefined;

  readonly calls: DeadlockCalls = {
    reportLockWaits: (node, edges) => this.#searches.run(() => this.#search(node, edges)),
    lockWaits: async () => {
      this.#reported = "";
      return this.#edges();
    },
    refuseLockWait: async (id) => {
      const edge = this.#edges().find((one) => one.id === id);
      const text = "waiting for this lock would never end: its holder waits for this process";
      if (edge !== undefined) this.#parts.waits.refuse(edge.wait, new CfsError("DEADLOCK", text));
    },
  };

  constructor(parts: DeadlocksParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#parts.waits.onRangeWait = () => void this.#look();
    this.#parts.waits.onRangeWait();
  }

  /** The roster is over. */
  stop(): void {
    this.#wake();
  }

  #edges(): WaitEdge[] {
    return this.#parts.waits.edges(this.#parts.clock.monotonicMs(), lookMs);
  }

  async #look(): Promise<void> {
    const { team, callsOf, waits, clock } = this.#parts;
    if (this.#isLooking) return;
    this.#isLooking = true;
    while (waits.hasRangeWait && !team.isOver) {
      await waitAtMost(clock, lookMs, new Promise<void>((resolve) => (this.#wake = resolve)));
      const [edges, before] = [this.#edges(), this.#reported];
      this.#reported = edges.map(({ id }) => id).join();
      if (edges.length === 0 || this.#reported === before) continue;
      const report = callsOf(team.coordinator).reportLockWaits(team.self, edges);
      await report.catch(() => (this.#reported = ""));
    }
    this.#isLooking = false;
  }

  async #search(from: number, reported: readonly WaitEdge[]): Promise<void> {
    const [{ callsOf }, reports] = [this.#parts, this.#reports];
    reports.set(from, reported);
    for (let count = 0; count < circlesMax; count++) {
      const circle = circleIn([...reports].flatMap(([node, edges]) => edges.map((edge) => ({ ...edge, node }))));
      if (circle.length === 0) return;
      const nodes = [...new Set(circle.map(({ node }) => node))];
      await Promise.all(nodes.map(async (node) => reports.set(node, await callsOf(node).lockWaits())));
      const lasting = circle.flatMap(({ node, id }) =>
        (reports.get(node) ?? []).flatMap((edge) => (edge.id === id ? { ...edge, node } : [])),
      );
      if (lasting.length < circle.length) continue;
      // As on one node, the request that has closed the circle fails.
      const victim = lasting.reduce((one, other) => (other.waitedMs < one.waitedMs ? other : one));
      await callsOf(victim.node).refuseLockWait(victim.id);
    }
  }
}

/** A search in depth. Empty if there is no circle. */
function circleIn(edges: readonly NodeEdge[]): NodeEdge[] {
  const untried = Map.groupBy(edges, ({ waiter }) => waiter);
  for (const first of untried.keys()) {
    const [path, depths] = [[] as NodeEdge[], new Map([[first, 0]])];
    while (depths.size > 0) {
      const owner = path.at(-1)?.holder ?? first;
      const edge = untried.get(owner)?.pop();
      if (edge === undefined) {
        depths.delete(owner);
        path.pop();
      } else if (depths.has(edge.holder)) return [...path.slice(depths.get(edge.holder)), edge];
      else depths.set(edge.holder, path.push(edge));
    }
  }
  return [];
}
