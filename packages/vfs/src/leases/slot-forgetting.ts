/**
 * Gives a slot or an inode back: the kernel forgets what it may not keep of it, then nothing of it
 * is cached here any more.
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
import { isSlotKey, slicesOf, slotOfKey, waitAtMost } from "@cfs/core";
import type { Clock, GrantedLease, InodeNumber, LeaseKey, LeaseMode, ReleaseDetails } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { Durability } from "../commands/durability.ts";
import type { Entries } from "../operations/entries.ts";
import type { References } from "../operations/references.ts";
import type { Remote } from "../remote.ts";
import type { Invalidation } from "../vfs.ts";
import type { Leases } from "./leases.ts";
import type { PageGate } from "./page-gate.ts";
import type { GivingBack } from "./recalls.ts";
import type { SlotContents } from "./slot-splits.ts";

export interface SlotForgettingParts {
  readonly remote: Pick<Remote, "keepLeases" | "releaseLease" | "dark" | "hurry" | "sharesWork">;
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
/** The kernel may know millions of inodes, and an invalidation on its way takes about 1 KiB. */
export const invalidationsMax = 2_048;

/** `partsOf`: the parts exist only after the leases do. */
export function givingBack(clock: Clock, pageBytes: number, partsOf: () => SlotForgettingParts): GivingBack {
  return {
    clock,
    pageBytes,
    isOpen: (ino) => partsOf().references.isOpen(ino as InodeNumber),
    contentsOf: (slot) => contentsOf(partsOf(), slot),
    knownToKernel: (slots) => partsOf().references.lookedUpIn(slots),
    openInodes: () => partsOf().references.open(),
    isInUse: (ino) => partsOf().state.isInUse(ino as InodeNumber),
    cachedCountIn: (slot) => partsOf().state.inodeCountIn(slot),
    hurry: () => partsOf().remote.hurry(),
    forgetClosed: (inos) => forgetNamesAndAttributes(partsOf(), inos as readonly InodeNumber[]),
    forget: (key, keep, gate) => forgetLease(partsOf(), key, keep, gate),
    keep: (leases) => partsOf().remote.keepLeases(leases),
    release: (lease, details) => release(partsOf(), lease, details),
    releaseClosed: (leases) => releaseClosed(partsOf(), leases),
  };
}

function contentsOf({ state, references, entries }: SlotForgettingParts, slot: number): SlotContents {
  const [open, cached] = [references.openIn(slot), state.inSlot(slot)];
  const changed = cached.filter((ino) => state.isInUse(ino));
  const existing = cached.filter((ino) => state.peekInode(ino)?.inode !== null);
  return { open, cached: existing, written: [...open.filter((ino) => entries.isOpenForWriting(ino)), ...changed] };
}

function openOf({ references }: SlotForgettingParts, key: LeaseKey): readonly InodeNumber[] {
  return isSlotKey(key) ? references.openIn(key) : [key as InodeNumber].filter((ino) => references.isOpen(ino));
}

export async function forgetLease(parts: SlotForgettingParts, key: LeaseKey, keep: LeaseMode, gate: PageGate): Promise<void> {
  gate.takeFilled();
  const names = keep === "none" ? forgetTrusted(parts, key) : null;
  const dropped = keep === "none" ? dropPages(parts, openOf(parts, key)) : invalidateAll(parts, writtenOf(parts, key));
  if (names === null && dropped === null) return;
  let roundMs = 0;
  const isForgotten = await forget(parts, key, Promise.all([dropped, names]), () => (roundMs += patienceMs));
  // Locked pages are no reason to leave old names in the kernel.
  if (!isForgotten) await names;
  if (!isForgotten || keep !== "none") return;
  for (let pages = gate.takeFilled(); pages.length > 0; pages = gate.takeFilled()) {
    const stallMs = Math.min(Math.max(2 * roundMs, stallMsMin), stallMsMax);
    const onWait = (): void => {
      if (roundMs === 0) gate.admit(pages);
      else if (roundMs >= stallMs) gate.admit("all");
      roundMs += patienceMs;
    };
    roundMs = 0;
    gate.admit([]);
    if (!(await forget(parts, key, invalidateAll(parts, pages), onWait))) return;
  }
}

/**
 * Drops the records that no lease covers any more, and names the open files among them. The lease
 * must end in the same synchronous step: an answer that came in between would stay in the cache.
 */
function release(parts: SlotForgettingParts, lease: GrantedLease, { kept, isAhead }: ReleaseDetails): void {
  const { state, leases, references, remote } = parts;
  const writable = new Set(kept.filter(({ mode }) => mode === "write").map(({ key }) => key));
  const isUnused = state.inUse(lease.key)?.every((ino) => writable.has(ino)) === true;
  if (lease.mode === "none") state.dropUnleased(lease.key);
  const open = lease.mode === "none" ? openOf(parts, lease.key).filter((ino) => !leases.isHeld(ino)) : [];
  references.report(open);
  remote.releaseLease(lease, open, { kept, isAhead: isAhead && isUnused });
}

/** The same for leases that cover no open file. Those of one slot share a message. */
function releaseClosed({ state, remote }: SlotForgettingParts, leases: readonly GrantedLease[]): void {
  const used = new Set(leases.filter(({ key }) => state.inUse(key)?.length !== 0));
  for (const { key, mode } of leases) if (mode === "none") state.dropUnleased(key);
  for (const group of Map.groupBy(leases, ({ key }) => (remote.sharesWork === true ? slotOfKey(key) : key)).values()) {
    const [first, ...along] = group as [GrantedLease, ...GrantedLease[]];
    remote.releaseLease(first, [], { kept: [], isAhead: !group.some((lease) => used.has(lease)), ...(along.length > 0 && { along }) });
  }
}

/** False when the kernel cannot do it before the lease is given back. */
async function forget(
  { leases, clock }: SlotForgettingParts,
  key: LeaseKey,
  forgotten: Promise<unknown> | null,
  onWait: () => void,
): Promise<boolean> {
  let isDone = false;
  const done = Promise.resolve(forgotten).then(() => {
    isDone = true;
  });
  while (!isDone) {
    await waitAtMost(clock, patienceMs, done);
    if (isDone) break;
    if (leases.isBlocked(key)) return false;
    onWait();
  }
  return true;
}

/** Null when there is nothing to forget. */
function invalidateAll({ invalidate }: SlotForgettingParts, what: readonly Invalidation[]): Promise<unknown> | null {
  return what.length === 0 ? null : Promise.all(what.map((one) => new Promise<void>((resolve) => invalidate(one, resolve))));
}

function dropPages(parts: SlotForgettingParts, inodes: readonly InodeNumber[]): Promise<unknown> | null {
  return invalidateAll(
    parts,
    inodes.map((ino) => ({ kind: "inode", ino })),
  );
}

/** These wait for no request, so one turn never holds up the next. */
async function forgetNamesAndAttributes(parts: SlotForgettingParts, inodes: readonly InodeNumber[]): Promise<void> {
  for (const some of slicesOf(inodes, invalidationsMax)) {
    for (const kind of ["attributes", "namesOf"] as const)
      await invalidateAll(
        parts,
        some.map((ino) => ({ kind, ino })),
      );
  }
}

function forgetTrusted(parts: SlotForgettingParts, key: LeaseKey): Promise<void> | null {
  if (!parts.leases.isTrusted(key)) return null;
  return forgetNamesAndAttributes(parts, isSlotKey(key) ? parts.references.lookedUpIn([key]) : [key as InodeNumber]);
}

/** All leases have ended. The pages of a closed file go when it is opened again. */
export async function forgetAllSlots(parts: SlotForgettingParts): Promise<void> {
  const { references } = parts;
  await Promise.all([dropPages(parts, references.open()), forgetNamesAndAttributes(parts, references.lookedUp())]);
}

/** Others will read: what programs wrote through maps has to come. */
function writtenOf(parts: SlotForgettingParts, key: LeaseKey): Invalidation[] {
  return openOf(parts, key)
    .filter((ino) => parts.entries.isOpenForWriting(ino))
    .map((ino) => ({ kind: "inode", ino }));
}
