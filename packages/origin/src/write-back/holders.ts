/**
 * A backed file that has lost its name still has its bytes under the old key. It is the holder of
 * that key, and the object must stay until the holder has them in another way.
 */
import { unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isBacked } from "@cfs/namespace";
import type { Errand } from "./errand.ts";
import { comparePlaces, placeOf } from "./order.ts";

/** Null if no file needs the object. */
function holderOf(errand: Errand, key: string): InodeNumber | null {
  const { inode, mark } = errand.marked(errand.own(key)?.holder ?? 0) ?? {};
  return inode?.hasExtents === true && isBacked(inode) && mark?.key === key ? inode.ino : null;
}

/** Else the copy of the holder may itself wait for the writer, as after a swap of two names. */
function comesBefore(errand: Errand, holder: InodeNumber, writer: InodeNumber): boolean {
  const [one, other] = [holder, writer].map((ino) => {
    const [inode, entry] = [errand.state.inode(ino), errand.entry(ino)];
    return inode && entry && placeOf(inode, entry);
  });
  return !one || !other || comparePlaces(one, other) < 0;
}

/** Before `writer` replaces the object, or with null before its deletion. False: not yet. */
export async function freeObject(errand: Errand, key: string, writer: InodeNumber | null): Promise<boolean> {
  const holder = holderOf(errand, key);
  if (holder === null || holder === writer) return true;
  const getsCopy = (errand.entry(holder)?.waiting ?? null) !== null;
  if (getsCopy && (writer === null || comesBefore(errand, holder, writer))) return false;
  // If another program has replaced the object, the condition of the request keeps that one.
  await unless(["STALE_HANDLE"], () => errand.parts.claims.claim(holder));
  return true;
}
