/**
 * Turns looks at the reasons of the verdict into events: one when a state begins, and one when it
 * ends. Pure. What has begun is read from the history, so a new coordinator goes on where the last
 * one has stopped.
 *
 * Invariant: a state that comes and goes faster than its `holdMs` makes no event.
 */
import type { ClusterEvent, Reason } from "@cfs/api";
import { formatDuration } from "@cfs/core";
import { kindOf } from "../admin/reasons.ts";
import type { Scene } from "../admin/reasons.ts";
import { stateKey } from "./history.ts";

export type NewEvent = Omit<ClusterEvent, "id" | "node">;

export interface Look {
  readonly nowMs: number;
  readonly reasons: readonly Reason[];
  readonly scene: Scene;
  /** Whether this look can tell that the state is over. */
  readonly sees: (state: ClusterEvent) => boolean;
}

export class StateWatch {
  /** Since when a state differs from its last event. */
  #changedMs = new Map<string, number>();

  look({ nowMs, reasons, scene, sees }: Look, states: ReadonlyMap<string, ClusterEvent>): NewEvent[] {
    const present = Map.groupBy(reasons, ({ code, subject }) => stateKey({ kind: code, subject }));
    const changedMs = new Map<string, number>();
    const events: NewEvent[] = [];
    const change = (key: string, holdMs: number, eventAt: (timeMs: number) => Omit<NewEvent, "timeMs">): void => {
      const sinceMs = Math.min(nowMs, this.#changedMs.get(key) ?? nowMs);
      // The clock of an earlier coordinator may have been ahead.
      const timeMs = Math.max(sinceMs, (states.get(key)?.timeMs ?? 0) + 1);
      if (nowMs - sinceMs >= holdMs) events.push({ ...eventAt(timeMs), timeMs });
      else changedMs.set(key, sinceMs);
    };
    for (const [key, [reason]] of present) {
      const story = kindOf(reason?.code ?? "")?.story;
      if (reason === undefined || story === undefined || states.get(key)?.phase === "begin") continue;
      const { level, code: kind, subject, text } = reason;
      change(key, story.holdMs, () => ({ level, kind, subject, phase: "begin", text }));
    }
    for (const [key, state] of states) {
      if (state.phase !== "begin" || present.has(key) || !sees(state)) continue;
      const { kind, subject } = state;
      const story = kindOf(kind)?.story;
      const text = story?.end(subject, scene) ?? null;
      if (story === undefined || text === null) continue;
      if (reasons.some((other) => story.isReplacedBy?.(other, subject) === true)) continue;
      const after = (timeMs: number): string => `${text}, after ${formatDuration((timeMs - state.timeMs) / 1000)}`;
      change(key, story.holdMs, (timeMs) => ({ level: "note", kind, subject, phase: "end", text: after(timeMs) }));
    }
    this.#changedMs = changedMs;
    return events;
  }
}
