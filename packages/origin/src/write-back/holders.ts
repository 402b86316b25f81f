/**
 * A backed file that has lost its name still has its bytes under the old key. It is the holder of
 * that key, and the object must stay until the holder has them in another way.
 */
import { unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { finalKeyOf, isBacked } from "@cfs/namespace";
import type { Errand } from "./errand.ts";

/** A longer row of renames is cut by a fetch, because its copies would run one after the other. */
const rowMax = 64;

/** Null if no file needs the object. */
function holderOf(errand: Errand, key: string | null): InodeNumber | null {
  const { inode, mark } = (key !== null && errand.marked(errand.own(key)?.holder ?? 0)) || {};
  return inode?.hasExtents === true && isBacked(inode) && mark?.key === key ? inode.ino : null;
}

/** The copy of the holder waits for that of the writer, as after a swap of two names. */
function waitsFor(errand: Errand, holder: InodeNumber, writer: InodeNumber): boolean {
  let ino: InodeNumber | null = holder;
  for (let count = 0; count < rowMax && ino !== writer; count++) {
    const inode = errand.state.inode(ino);
    const next: InodeNumber | null = inode && holderOf(errand, finalKeyOf(errand.state, inode));
    if (next === null || next === ino) return false;
    ino = next;
  }
  return true;
}

/** Before `writer` replaces the object, or with null before its deletion. False: not yet. */
export async function freeObject(errand: Errand, key: string, writer: InodeNumber | null): Promise<boolean> {
  const holder = holderOf(errand, key);
  if (holder === null || holder === writer) return true;
  const getsCopy = (errand.entry(holder)?.waiting ?? null) !== null;
  if (getsCopy && (writer === null || !waitsFor(errand, holder, writer))) return false;
  // If another program has replaced the object, the condition of the request keeps that one.
  await unless(["STALE_HANDLE"], () => errand.parts.claims.claim(holder));
  return true;
}
