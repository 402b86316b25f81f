/** ListBuckets: the directories of the root that the caller owns or may list. */
import { mayExecute, mayRead } from "@cfs/namespace";
import { namesIn } from "@cfs/vfs";
import type { Attributes } from "@cfs/vfs";
import type { S3Caller } from "../auth/caller.ts";
import type { S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { ownerOf } from "../listing/list-query.ts";
import { dateOf } from "../objects/object-headers.ts";
import { isBucketName } from "../store/store.ts";
import { findEntry, hasCode, isGone } from "../store/walk.ts";
import { xmlResponse } from "../xml/xml-writer.ts";

const pageBucketsMax = 10_000;

async function isShown({ vfs, user }: S3Caller, { ino, uid }: Attributes): Promise<boolean> {
  try {
    if (uid !== user.uid) await vfs.access(ino, mayRead | mayExecute, user);
    return true;
  } catch (reason) {
    if (hasCode(reason, "ACCESS_DENIED") || isGone(reason)) return false;
    throw reason;
  }
}

export async function listBuckets({ caller, query }: S3Request, region: string): Promise<S3Response> {
  const { vfs, root, user } = caller;
  const countText = query.get("max-buckets") ?? String(pageBucketsMax);
  const countMax = /^\d{1,5}$/.test(countText) ? Number(countText) : 0;
  if (countMax < 1 || countMax > pageBucketsMax)
    throw new S3Error("InvalidArgument", `max-buckets is an integer from 1 to ${pageBucketsMax}.`);
  const [prefix, after] = [query.get("prefix"), query.get("continuation-token") ?? ""];
  const names = (query.get("bucket-region") ?? region) === region ? await namesIn(vfs, root, user) : [];
  const buckets = [];
  for (const name of names.filter((each) => isBucketName(each) && each > after && each.startsWith(prefix ?? "")).toSorted()) {
    const found = await findEntry(vfs, root, name, user);
    if (found?.kind !== "directory" || !(await isShown(caller, found))) continue;
    if (buckets.push({ Name: name, CreationDate: dateOf(found.birth), BucketRegion: region }) > countMax) break;
  }
  return xmlResponse("ListAllMyBucketsResult", {
    Owner: ownerOf(user.uid),
    Buckets: { Bucket: buckets.slice(0, countMax) },
    ContinuationToken: buckets.length > countMax ? buckets[countMax - 1]?.Name : null,
    Prefix: prefix,
  });
}
