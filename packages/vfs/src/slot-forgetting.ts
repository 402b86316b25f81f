/**
 * Gives a slot back: the kernel forgets what it may not keep of it, then nothing of it is cached
 * here any more.
 *
 * To forget pages the kernel waits until nobody holds them locked, and it holds some locked while a
 * request for them waits for its answer. So these requests are answered meanwhile, and what they
 * filled is forgotten in another round, in which only requests for these pages go on. Otherwise
 * slow reads would cause one round after another.
 *
 * One kind cannot be answered: a
 * request that needs a lease which this mount gets only after it gave this one back. Then nobody
 * waits for the kernel (docs/internals/leases.md).
 */
import type { Clock, InodeNumber, LeaseMode } from "@cfs/core";
import type { Durability } from "./durability.ts";
import type { Entries } from "./entries.ts";
import type { Leases } from "./leases.ts";
import type { PageGate } from "./page-gate.ts";
import type { PartialState } from "./partial-state.ts";
import type { References } from "./references.ts";
import type { Invalidation } from "./vfs.ts";

export interface SlotForgettingParts {
  readonly state: PartialState;
  readonly durability: Durability;
  readonly references: References;
  readonly entries: Entries;
  readonly leases: Leases;
  readonly clock: Clock;
  readonly invalidate: (what: Invalidation, done: () => void) => void;
}

/**
 * So long requests for pages are held back before the kernel may be waiting for one of them,
 * milliseconds.
 */
const patienceMs = 5;
/**
 * A request for other pages can block the kernel too, for example when its queue is full. So all
 * requests go on when a round takes twice as long as the last one, within these bounds.
 */
const stallMsMin = 100;
const stallMsMax = 2_000;

export async function forgetSlot(parts: SlotForgettingParts, slot: number, keep: LeaseMode, gate: PageGate): Promise<void> {
  gate.takeFilled();
  const what = keep === "none" ? everythingOf(parts, slot) : writtenOf(parts, slot);
  let roundMs = 0;
  if (what.length === 0 || !(await forget(parts, slot, what, () => (roundMs += patienceMs))) || keep !== "none") return;
  for (let pages = gate.takeFilled(); pages.length > 0; pages = gate.takeFilled()) {
    const stallMs = Math.min(Math.max(2 * roundMs, stallMsMin), stallMsMax);
    const onWait = (): void => {
      if (roundMs === 0) gate.admit(pages);
      else if (roundMs >= stallMs) gate.admit("all");
      roundMs += patienceMs;
    };
    roundMs = 0;
    gate.admit([]);
    if (!(await forget(parts, slot, pages, onWait))) return;
  }
}

/**
 * Drops the records of the slot, and returns its open files. The lease must end in the same
 * synchronous step: an answer that came in between would stay in the cache.
 */
export function dropSlot({ state, durability, references }: SlotForgettingParts, slot: number): readonly InodeNumber[] {
  state.dropSlot(slot, durability.lastSeq);
  return references.reportOpen(slot);
}

/** False when the kernel cannot do it before the slot is given back. */
async function forget(
  { leases, clock, invalidate }: SlotForgettingParts,
  slot: number,
  what: readonly Invalidation[],
  onWait: () => void,
): Promise<boolean> {
  let isDone = false;
  const done = Promise.all(what.map((one) => new Promise<void>((resolve) => invalidate(one, resolve)))).then(() => {
    isDone = true;
  });
  while (!isDone) {
    await Promise.race([done, new Promise<void>((resolve) => clock.after(patienceMs, resolve))]);
    if (isDone) break;
    if (leases.isBlocked(slot)) return false;
    onWait();
  }
  return true;
}

function everythingOf({ references, leases }: SlotForgettingParts, slot: number): Invalidation[] {
  const open = references.openIn(slot);
  const what: Invalidation[] = open.map((ino) => ({ kind: "inode", ino }));
  if (!leases.distrust(slot)) return what;
  const withPages = new Set<InodeNumber>(open);
  for (const ino of references.lookedUpIn(slot)) if (!withPages.has(ino)) what.push({ kind: "attributes", ino });
  what.push({ kind: "names" });
  return what;
}

/** Others will read: what programs wrote through maps has to come. */
function writtenOf({ references, entries }: SlotForgettingParts, slot: number): Invalidation[] {
  return references
    .openIn(slot)
    .filter((ino) => entries.isOpenForWriting(ino))
    .map((ino) => ({ kind: "inode", ino }));
}
