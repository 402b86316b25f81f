/**
 * Sends one file, and decides what a refusal means.
 *
 * Invariant: an upload replaces only the version that cfs has seen, or one of its own uploads.
 */
import { shownName, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isBacked, isExported, keyBytesMax } from "@cfs/namespace";
import type { Upload } from "../bucket.ts";
import { moveToConflicts } from "./conflicts.ts";
import { doubtLastRequest, endWatch, isLateUpload, withCondition } from "./doubts.ts";
import type { Errand } from "./errand.ts";
import { NotYet } from "./errands.ts";
import { freeObject } from "./holders.ts";
import { Transfer } from "./transfers.ts";

/** `key` is its final one. False if the file must wait for other work, or for its writer. */
export async function sendFile(errand: Errand, ino: InodeNumber, key: string, mayBeOpen: boolean): Promise<boolean> {
  const sent = async (sentKey: string, etag: string): Promise<boolean> => {
    await endWatch(errand, key);
    return errand.take({ kind: "sent", ino, key: sentKey, etag, serial: errand.serial, time: errand.time }, [key]);
  };
  if (!isExported(key)) return sent("", "");
  // A rename of a directory has made it so long.
  if (key.length > keyBytesMax) return moveToConflicts(errand, ino, key, null);
  if (errand.isHeld(key) || !(await freeObject(errand, key, ino))) return false;
  await doubtLastRequest(errand, key);
  const own = errand.own(key);
  if (own !== null && own.uploadId !== "") await errand.writes.abort({ key, uploadId: own.uploadId });
  const { inode, mark } = errand.marked(ino) ?? {};
  if (inode === undefined || mark === undefined) return true;
  if (isBacked(inode) && mark.key === key && own?.etag === mark.etag && own.token === "") return sent(key, mark.etag);

  // An earlier attempt can still arrive, so it shares its token with this one.
  const upload = { key, oldEtag: own?.etag ?? "", token: own?.token || errand.parts.node.newToken() };
  const { sizeBytes } = inode;
  const oldKey = isBacked(inode) ? mark.key : (errand.entry(ino)?.move?.oldKey ?? "");
  const heritage = { oldKey: oldKey === key && !isBacked(inode) ? "" : oldKey, isEdit: own !== null && own.gone === null };
  const result = await withCondition(errand, upload, (condition) => {
    const transfer = new Transfer(errand, ino, { ...upload, ...condition }, heritage);
    return isBacked(inode) && inode.hasExtents ? transfer.copy({ ...mark, sizeBytes }) : transfer.upload(sizeBytes, mayBeOpen);
  });
  if (result === "changed") return false;
  const claim = (): Promise<unknown> => unless(["STALE_HANDLE"], () => errand.parts.claims.claim(ino));
  if (typeof result === "object") {
    // The old key still has its bytes.
    if (errand.isInDoubt(key, result.etag)) await claim();
    return sent(key, result.etag);
  }
  // The drives or an old version may still have its bytes.
  if (result === "sourceLost" && (await claim()) !== null) return true;
  return afterRefusal(errand, ino, upload, result === "sourceLost");
}

async function afterRefusal(errand: Errand, ino: InodeNumber, { key, oldEtag, token }: Upload, isLost: boolean): Promise<boolean> {
  const found = await errand.bucket.head(key);
  const etag = found?.etag ?? "";
  const isOwn = found !== null && (found.token === token || isLateUpload(errand, key, found.token));
  if (isLost || (found !== null && !isOwn && etag !== oldEtag)) return moveToConflicts(errand, ino, key, found);
  if (etag !== oldEtag) return errand.take({ kind: "learn", key, etag, isAsked: false });
  // Some stores cannot have a key beside a folder of its name.
  const [below] = found === null && errand.own(`${key}/`) === null ? await errand.bucket.firstKeys(`${key}/`, 1) : [];
  if (below !== undefined) return moveToConflicts(errand, ino, key, null);
  throw new NotYet("IO", `the store refuses ${shownName(key)}, although its condition holds`, {
    details: { next: "check whether the store has a folder of that name, or another program keeps writing the key" },
  });
}
