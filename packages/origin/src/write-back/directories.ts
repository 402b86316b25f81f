/**
 * Sends a directory: a renamed one hands that on to its entries, and an empty one gets an object.
 */
import type { InodeNumber } from "@cfs/core";
import { CfsError, shownName } from "@cfs/core";
import { isExported, isUnlisted, keyBytesMax, listDirectory, originItemsMax } from "@cfs/namespace";
import type { Condition } from "../bucket.ts";
import { doubtUpload, endWatch, withCondition } from "./doubts.ts";
import type { Errand } from "./errand.ts";
import { NotYet } from "./errands.ts";

async function follow(errand: Errand, directory: InodeNumber): Promise<boolean> {
  for (let cookie = 0; ;) {
    const entries = (await listDirectory(errand.state, directory, cookie, originItemsMax / 2)).slice(0, originItemsMax);
    const last = entries.at(-1);
    const isTaken = await errand.take({ kind: "follow", directory, names: entries.map(({ name }) => name), isLast: last === undefined });
    if (!isTaken || last === undefined) return isTaken;
    ({ cookie } = last);
  }
}

async function putMarker(errand: Errand, key: string): Promise<void> {
  const upload = { key, oldEtag: "", token: errand.parts.node.newToken() };
  const put = (condition: Condition): Promise<string | null> =>
    errand.writes.put({ ...upload, ...condition }, new Uint8Array(0)).catch(async (reason: unknown) => {
      // No record tells the next errand of this request.
      if (CfsError.from(reason).code === "UNREACHABLE") await doubtUpload(errand, key, upload.token);
      throw reason;
    });
  if ((await withCondition(errand, upload, put)) !== null) return;
  const [first] = await errand.bucket.firstKeys(key, 1);
  if (first !== undefined && (first.key === key || errand.own(first.key) === null)) return;
  throw new NotYet("IO", `the store refuses an object for the empty directory ${shownName(key)}`, {
    details: { next: "put a file into that directory, or remove it" },
  });
}

/** `key` is its final prefix. False if it must wait for other work. */
export async function sendDirectory(errand: Errand, ino: InodeNumber, key: string): Promise<boolean> {
  const { looks, node } = errand.parts;
  const { inode, mark } = errand.marked(ino) ?? {};
  if (inode === undefined || mark === undefined) return true;
  if (mark.key !== key || errand.entry(ino)?.heldKey !== "") {
    const sinceMs = node.parts.clock.monotonicMs();
    while (isUnlisted(errand.marked(ino)?.inode ?? { xattrNames: [] })) if (await looks.refresh(ino, sinceMs)) break;
    return follow(errand, ino);
  }
  if (inode.entryCount === 0 && isExported(key) && key.length <= keyBytesMax) {
    if (errand.isHeld(key)) return false;
    await putMarker(errand, key);
    await endWatch(errand, key);
  }
  return errand.take({ kind: "sent", ino, key: "", etag: "", serial: errand.serial, time: errand.time }, [key]);
}
