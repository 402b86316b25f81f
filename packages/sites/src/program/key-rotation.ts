/**
 * How the sites replace their keys. A site announces its next certificate, the other one stores it
 * and says so, and only then the first one uses it. When the other one hears that, it forgets the
 * old one.
 *
 * Invariant: a card tells only what its site has stored. So after a kill or a cut at any point,
 * each site accepts the key that the other one uses. A card that comes late or twice changes
 * nothing.
 */
import { wallMs } from "@cfs/core";
import { createAuthority, fingerprintOf, lifetimes } from "@cfs/trust";
import { keyNumberMax } from "../link/messages.ts";
import type { KeyCard } from "../link/messages.ts";
import type { Pair } from "../pair.ts";
import type { PairingParts } from "./pairing.ts";

export function keyCardOf({ own, nextOwn = null, keyNumber = 0, peerNextFingerprint = "" }: Pair): KeyCard {
  const next = nextOwn === null ? "" : fingerprintOf(nextOwn.certificate);
  return { number: keyNumber, present: fingerprintOf(own.certificate), next, accepted: peerNextFingerprint };
}

function followPeer({ peerFingerprint, peerNextFingerprint = "" }: Pair, { present, next }: KeyCard): Partial<Pair> {
  if (present === peerNextFingerprint) return { peerFingerprint: present, peerNextFingerprint: next };
  return present === peerFingerprint && next !== "" && next !== peerNextFingerprint ? { peerNextFingerprint: next } : {};
}

async function renewOwn({ clock, random }: PairingParts, pair: Pair, peer: KeyCard): Promise<Partial<Pair>> {
  const { nextOwn = null, keyNumber = 0, keySinceMs = 0, wantsNewKey = false } = pair;
  const nowMs = Math.floor(wallMs(clock));
  if (nextOwn !== null)
    return peer.accepted === fingerprintOf(nextOwn.certificate) ? { own: nextOwn, nextOwn: null, keySinceMs: nowMs } : {};
  // A clock that was far ahead must not stop the rotation.
  const isOld = Math.abs(nowMs - keySinceMs) >= 1000 * lifetimes.node;
  if (!isOld && !wantsNewKey && peer.number <= keyNumber) return {};
  return {
    nextOwn: await createAuthority(random, pair.id, clock.wallTime().sec),
    keyNumber: Math.min(keyNumberMax, Math.max(keyNumber + 1, peer.number)),
    wantsNewKey: false,
  };
}

/** What to store next. Without a card, as from release 0.2.0, the keys stay. */
export async function nextKeyStep(parts: PairingParts, pair: Pair, peer: KeyCard | undefined): Promise<Partial<Pair>> {
  return peer === undefined ? {} : { ...followPeer(pair, peer), ...(await renewOwn(parts, pair, peer)) };
}
