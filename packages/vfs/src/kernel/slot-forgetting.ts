/**
 * Gives a slot or an inode back: the kernel forgets what it may not keep of it, then nothing of it
 * is cached here any more.
 *
 * Requests for pages go on under the lease while the kernel drops the pages. What they have filled
 * is dropped in another round, in which new requests wait. A drop goes around the pages of requests
 * that wait (kernel-pages.ts).
 * Invariant: a lease goes back only when the kernel has no valid page of the open files under it.
 * If a read lease stays, so may the pages that no map can change.
 */
import { assert, isSlotKey, slicesOf, slotOfKey, waitAtMost } from "@cfs/core";
import type { Clock, GrantedLease, InodeNumber, LeaseKey, LeaseMode, ReleaseDetails } from "@cfs/core";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Leases } from "../leases/leases.ts";
import type { PageGate } from "../leases/page-gate.ts";
import type { GivingBack } from "../leases/recalls.ts";
import type { SlotContents } from "../leases/slot-splits.ts";
import type { Remote } from "../ports/remote.ts";
import type { Invalidation } from "../ports/vfs.ts";
import type { Entries } from "./entries.ts";
import { allPagesOf } from "./kernel-pages.ts";
import type { KernelPages } from "./kernel-pages.ts";
import type { References } from "./references.ts";

export interface SlotForgettingParts {
  readonly remote: Pick<Remote, "keepLeases" | "releaseLease" | "dark" | "sharesWork">;
  readonly state: PartialState;
  readonly durability: Durability;
  readonly references: References;
  readonly entries: Entries;
  readonly leases: Leases;
  readonly kernelPages: KernelPages;
  readonly clock: Clock;
  /** The lease on these open files has gone back. */
  readonly onUnleased: (inos: readonly InodeNumber[]) => void;
  readonly invalidate: (what: Invalidation, done: () => void) => void;
}

/**
 * Waiting requests can fill the queue of the kernel, and so block one that holds pages. So they go
 * on when a round takes twice as long as the last one, within these bounds.
 */
const stallMsMin = 100;
const stallMsMax = 2_000;
/** Writes that wait for a better lease cannot go on. After so long they fail with EINTR. */
const deadlockMs = 10_000;
/** The kernel may know millions of inodes, and an invalidation on its way takes about 1 KiB. */
export const invalidationsMax = 2_048;

/** `partsOf`: the parts exist only after the leases do. */
export function givingBack(partsOf: () => SlotForgettingParts): GivingBack {
  return {
    isOpen: (ino) => partsOf().references.isOpen(ino as InodeNumber),
    contentsOf: (slot) => contentsOf(partsOf(), slot),
    knownToKernel: (slots) => partsOf().references.lookedUpIn(slots),
    forgetClosed: (inos) => forgetNamesAndAttributes(partsOf(), partsOf().references.lookedUpOf(inos as readonly InodeNumber[])),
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
  const { clock, entries, kernelPages } = parts;
  const names = keep === "none" ? forgetTrusted(parts, key) : null;
  const losingPages = (): InodeNumber[] => openOf(parts, key).filter((ino) => keep === "none" || entries.uses.has(ino, "mappable"));
  let files = losingPages();
  if (names === null && files.length === 0) return;
  for (let stallMs = stallMsMin, round = 0; round === 0 || files.length > 0; round++) {
    const [dropping, beginMs] = [files, clock.monotonicMs()];
    const dropped = Promise.all([names, ...dropping.map((ino) => kernelPages.drop(allPagesOf(ino)))]);
    if (round > 0 && !(await endsWithin(clock, stallMs, dropped))) gate.open();
    while (!(await endsWithin(clock, deadlockMs, dropped))) for (const ino of dropping) kernelPages.unstall(ino);
    gate.close();
    stallMs = Math.min(Math.max(2 * (clock.monotonicMs() - beginMs), stallMsMin), stallMsMax);
    files = losingPages().filter((ino) => kernelPages.mayHaveAny(ino));
  }
}

async function endsWithin(clock: Clock, limitMs: number, work: Promise<unknown>): Promise<boolean> {
  let hasEnded = false;
  await waitAtMost(
    clock,
    limitMs,
    work.then(() => (hasEnded = true)),
  );
  return hasEnded;
}

/**
 * Drops the records that no lease covers any more, and names the open files among them. The lease
 * must end in the same synchronous step: an answer that came in between would stay in the cache.
 */
function release(parts: SlotForgettingParts, lease: GrantedLease, { kept, isAhead }: ReleaseDetails): void {
  const { state, leases, references, remote } = parts;
  const writable = new Set(kept.filter(({ mode }) => mode === "write").map(({ key }) => key));
  const isUnused = state.inUse(lease.key)?.every((ino) => writable.has(ino)) === true;
  const open = lease.mode === "none" ? openOf(parts, lease.key).filter((ino) => !leases.isHeld(ino)) : [];
  for (const ino of open) parts.kernelPages.mayKeepSize(ino, state.peekInode(ino)?.inode?.sizeBytes ?? 0);
  if (lease.mode === "none") state.dropUnleased(lease.key);
  for (const ino of open) assert(!parts.kernelPages.mayHaveAny(ino), "a release leaves no valid page in the kernel");
  if (isAhead && isUnused) mustPassNoWrite(parts, [lease], writable);
  references.report(open);
  remote.releaseLease(lease, open, { kept, isAhead: isAhead && isUnused });
  parts.onUnleased(open);
}

/** The same for leases that cover no open file. Those of one slot share a message. */
function releaseClosed(parts: SlotForgettingParts, leases: readonly GrantedLease[]): void {
  const { state, remote } = parts;
  const used = new Set(leases.filter(({ key }) => state.inUse(key)?.length !== 0));
  mustPassNoWrite(
    parts,
    leases.filter((lease) => !used.has(lease)),
  );
  for (const { key, mode } of leases) if (mode === "none") state.dropUnleased(key);
  for (const group of Map.groupBy(leases, ({ key }) => (remote.sharesWork === true ? slotOfKey(key) : key)).values()) {
    const [first, ...along] = group as [GrantedLease, ...GrantedLease[]];
    remote.releaseLease(first, [], { kept: [], isAhead: !group.some((lease) => used.has(lease)), ...(along.length > 0 && { along }) });
  }
}

/** The cache has called these leases unused. The list of commands on their way must agree. */
function mustPassNoWrite({ durability }: SlotForgettingParts, leases: readonly GrantedLease[], kept?: ReadonlySet<LeaseKey>): void {
  const keys = new Set(leases.map(({ key }) => key));
  const isReleased = (ino: number): boolean => (keys.has(ino) || keys.has(slotOfKey(ino))) && kept?.has(ino) !== true;
  assert(!durability.hasWriteTo(isReleased), "a release passes no write that has used its lease");
}

/** Null when there is nothing to forget. */
function invalidateAll({ invalidate }: SlotForgettingParts, what: readonly Invalidation[]): Promise<unknown> | null {
  return what.length === 0 ? null : Promise.all(what.map((one) => new Promise<void>((resolve) => invalidate(one, resolve))));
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
  const { references, kernelPages } = parts;
  await Promise.all([...references.open().map((ino) => kernelPages.abandon(ino)), forgetNamesAndAttributes(parts, references.lookedUp())]);
}
