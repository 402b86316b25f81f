/** Shows that a server may write to a bucket, and that the store obeys each condition. */
import { CfsError, shownText } from "@cfs/core";
import type { OriginBucket, Upload } from "../bucket.ts";
import { probeName } from "../keys.ts";
import { partsOfUrl } from "../settings.ts";

const wrongEtag = "0".repeat(32);

/** It uses one key of its own, and deletes it. */
export async function probeWrites(bucket: OriginBucket, token: string): Promise<void> {
  const { writes, access } = bucket;
  const key = `${partsOfUrl(access.url).prefix}${probeName}${token}`;
  const must = (isSo: boolean, fault: string): void => {
    if (isSo) return;
    throw new CfsError("NOT_SUPPORTED", `the store of ${shownText(access.url)} ${fault}, so cfs could destroy what other programs write`, {
      details: { next: "use a store that obeys conditions, or leave out --write-back" },
    });
  };
  const on = (oldEtag: string): Upload => ({ key, oldEtag, token });
  const put = (oldEtag: string): Promise<string | null> => writes.put(on(oldEtag), Buffer.from(`cfs ${oldEtag}`));
  const putInParts = async (oldEtag: string): Promise<string | null> => {
    const upload = await writes.begin(on(oldEtag));
    const etag = await writes.complete(upload, [await writes.putPart(upload, 1, Buffer.from(`part ${oldEtag}`))]);
    if (etag === null) await writes.abort(upload);
    return etag;
  };
  let etag = await put("");
  try {
    for (const [what, send] of [["a PUT", put] as const, ["an upload in parts", putInParts] as const]) {
      must((await send("")) === null, `ignores If-None-Match on ${what}`);
      must((await send(wrongEtag)) === null, `ignores If-Match on ${what}`);
      etag = etag && (await send(etag));
      must(etag !== null, `refuses ${what} whose condition holds`);
      const found = await bucket.head(key);
      must(found?.etag === etag && found.token === token, `does not keep the ETag and the metadata of ${what}`);
    }
    must(!(await writes.delete(on(wrongEtag))) && (await bucket.head(key)) !== null, "ignores If-Match on a DELETE");
  } catch (reason) {
    // The first failure is the one to report.
    await bucket
      .head(key)
      .then((found) => found && writes.delete(on(found.etag)))
      .catch(() => undefined);
    throw reason;
  }
  must((await writes.delete(on(etag ?? ""))) && (await bucket.head(key)) === null, "refuses a DELETE whose condition holds");
}
