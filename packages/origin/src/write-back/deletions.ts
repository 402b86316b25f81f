/**
 * Deletes the object of a key whose name has gone.
 *
 * Invariant: only the version that cfs has seen goes, and that of a renamed file only after the
 * bucket has the file under its new key.
 */
import type { Name } from "@cfs/core";
import { finalKeyOf } from "@cfs/namespace";
import type { Doubt, OwnKey } from "@cfs/namespace";
import { beginWatch, doubt, doubtLastRequest, endWatch, isLateUpload, isOver, withCondition } from "./doubts.ts";
import type { Errand } from "./errand.ts";
import { freeObject } from "./holders.ts";

function forget(errand: Errand, key: string): Promise<boolean> {
  return errand.take({ kind: "forget", keys: [key], serial: errand.serial }, [key]);
}

/** Its record keeps listings from showing the directory again while keys below it wait. */
async function deletePrefix(errand: Errand, key: string): Promise<boolean> {
  const there = errand.inodeAt(key);
  if (there?.kind === "directory") return finalKeyOf(errand.state, there) === key && forget(errand, key);
  const [next] = await errand.state.origins.unsent.listKeys(errand.setting.id, key, 1);
  if (next?.key.startsWith(key) === true) return false;
  const found = await errand.bucket.head(key);
  if (found?.sizeBytes === 0) await errand.writes.delete({ key, oldEtag: found.etag });
  await beginWatch(errand, key);
  return forget(errand, key);
}

async function deleteObject(errand: Errand, key: string, { etag: seenEtag, token, uploadId }: OwnKey): Promise<boolean> {
  if (uploadId !== "") await errand.writes.abort({ key, uploadId });
  const found = token === "" ? null : await errand.bucket.head(key);
  const etag = found?.token === token ? found.etag : seenEtag;
  if (etag !== "") await errand.take({ kind: "learn", key, etag, isAsked: true });
  const hasOther =
    etag === "" ? found !== null : !(await withCondition(errand, { key, oldEtag: etag, token: "" }, (one) => errand.writes.delete(one)));
  await beginWatch(errand, key);
  await forget(errand, key);
  if (hasOther) await showOther(errand, key);
  return true;
}

/** Another program has written the key. */
async function showOther(errand: Errand, key: string): Promise<void> {
  const begin = key.lastIndexOf("/") + 1;
  const directory = begin < key.length ? errand.inodeAt(key.slice(0, begin)) : null;
  if (directory?.kind === "directory") await errand.parts.looks.check(directory.ino, key.slice(begin) as Name);
}

/** One look at a watched key. While the key has a record, its own errands meet such an object. */
export async function deleteLateUpload(errand: Errand, watch: Doubt): Promise<boolean> {
  const [{ key }, isLast] = [watch, isOver(errand, watch)];
  if (!errand.isInDoubt(key, watch.etag)) return false;
  const found = errand.own(key) === null ? await errand.bucket.head(key) : null;
  if (found !== null && isLateUpload(errand, key, found.token)) {
    // This request can be late too.
    await doubt(errand, key, found.etag);
    await errand.writes.delete({ key, oldEtag: found.etag });
    return true;
  }
  if (found !== null || isLast) await endWatch(errand, key);
  if (found !== null) await showOther(errand, key);
  return true;
}

/** False if it must wait for other work. */
export async function deleteKey(errand: Errand, key: string): Promise<boolean> {
  const own = errand.own(key);
  if (own === null || own.gone === null || errand.isHeld(key)) return false;
  await doubtLastRequest(errand, key);
  if (own.gone.firstSerial <= errand.state.origins.sums(errand.setting.id).voidSerial) return forget(errand, key);
  if (key.endsWith("/")) return deletePrefix(errand, key);
  const there = errand.inodeAt(key);
  if (there?.kind === "file") {
    // Its upload replaces the object, so the key is never without one.
    if (finalKeyOf(errand.state, there) !== key || (errand.entry(there.ino)?.waiting ?? null) !== null) return false;
    return errand.take({ kind: "sent", ino: there.ino, key, etag: own.etag, serial: errand.serial, time: errand.time });
  }
  const moved = own.holder === 0 ? null : (errand.entry(own.holder)?.waiting ?? null);
  if (moved !== null && moved.firstSerial <= own.gone.lastSerial) return false;
  return (await freeObject(errand, key, null)) && deleteObject(errand, key, own);
}
