/** For how long the data of a pool has been unchecked. It comes from memory, and wakes no drive. */
import { isFromTheFuture, isScrubOverdue, wallMs } from "@cfs/core";
import type { ScrubRecord } from "./catalog/catalog.ts";
import type { Store } from "./store.ts";

export interface ScrubAge {
  /** 0: the automatic scrub is off. */
  readonly periodMs: number;
  /** Of the oldest data that was not checked; 0 without data. */
  readonly ageMs: number;
  /** False until the first scrub of this release has ended. */
  readonly isScrubbed: boolean;
  readonly isOverdue: boolean;
}

/** A pool of an earlier release counts from now, so an upgrade raises no alarm. */
export function scrubRecordOf({ catalog, clock }: Store): ScrubRecord {
  const { scrub } = catalog.header;
  const nowMs = wallMs(clock);
  const isValid = scrub !== undefined && !isFromTheFuture(scrub.pass?.beganMs ?? scrub.checkedMs, nowMs);
  return isValid ? scrub : { checkedMs: nowMs, isScrubbed: false };
}

export function scrubAgeOf(store: Store): ScrubAge {
  const { catalog, config, clock } = store;
  const { checkedMs, isScrubbed } = scrubRecordOf(store);
  const ageMs = catalog.stripes.records.count === 0 ? 0 : Math.max(0, wallMs(clock) - checkedMs);
  return { periodMs: config.scrubPeriodMs, ageMs, isScrubbed, isOverdue: isScrubOverdue(ageMs, config.scrubPeriodMs) };
}
