/** ListObjectVersions: the keys of the bucket and those of the index, merged in order. */
import type { S3Request, S3Response } from "../http/operation.ts";
import { bytesOfText, rollUp, textOfBytes, walkKeys } from "../listing/key-walk.ts";
import type { Walked, WalkQuery } from "../listing/key-walk.ts";
import { invalidParameter, listQueryOf, ownerOf, takePage } from "../listing/list-query.ts";
import { dateOf } from "../objects/object-headers.ts";
import { possiblePath } from "../store/key-paths.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { objectOf } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { settleDoubt } from "../store/touched-files.ts";
import { despiteRaces, isGone } from "../store/walk.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import { History } from "./history.ts";
import { indexTrees } from "./key-index.ts";
import { versionIdForm } from "./version-ids.ts";
import { versioningOf } from "./versioning-state.ts";

/** Keys have one character for each byte. Null `version` is a common prefix. */
interface Row {
  readonly key: string;
  readonly version: { readonly id: string; readonly isLatest: boolean; readonly isMarker: boolean; readonly object: StoredObject } | null;
}

/** Each key and common prefix of the bucket and its index once. */
export async function* keysWithVersions(bucket: Bucket, query: WalkQuery): AsyncGenerator<Walked & { readonly isIndexed: boolean }> {
  const walks = [bucket, ...(await indexTrees(bucket))].map((tree) => walkKeys(tree, tree.ino, query));
  const step = async (walk: AsyncGenerator<Walked>): Promise<Walked | null> => {
    const result = await walk.next();
    return result.done === true ? null : result.value;
  };
  try {
    const heads: (Walked | null)[] = [];
    for (const walk of walks) heads.push(await step(walk));
    for (;;) {
      const first = heads.reduce((least, head) => (head !== null && (least === null || head.key < least.key) ? head : least), null);
      if (first === null) return;
      yield { ...first, isIndexed: heads.findLastIndex((head) => head?.key === first.key) > 0 };
      for (const [at, walk] of walks.entries()) if (heads[at]?.key === first.key) heads[at] = await step(walk);
    }
  } finally {
    for (const walk of walks) await walk.return(undefined);
  }
}

function unlessGone<T>(work: Promise<T> | T): Promise<T | null> {
  return Promise.resolve(work).catch((reason: unknown) => {
    if (isGone(reason)) return null;
    throw reason;
  });
}

/** If the version `afterId` is gone, all come: a client may see one twice, but misses none. */
async function* rowsOfKey(bucket: Bucket, key: string, afterId: string): AsyncGenerator<Row> {
  const history = new History(bucket, textOfBytes(key));
  for await (const version of await despiteRaces(() => history.versions(afterId === "" ? null : afterId))) {
    const object = await unlessGone(history.objectOf(version));
    if (object !== null) yield { key, version: { ...version, isMarker: version.kept?.isMarker === true, object } };
  }
}

async function* rows(bucket: Bucket, query: WalkQuery, afterId: string, hasVersions: boolean): AsyncGenerator<Row> {
  const { prefix, delimiter, after } = query;
  const isFile = (possiblePath(textOfBytes(after))?.name ?? null) !== null;
  if (hasVersions && afterId !== "" && isFile && after.startsWith(prefix) && rollUp(after, prefix, delimiter) === null)
    yield* rowsOfKey(bucket, after, afterId);
  for await (const walked of keysWithVersions(bucket, query)) {
    const { key } = walked;
    if (walked.kind === "prefix") yield { key, version: null };
    else if (walked.isIndexed) yield* rowsOfKey(bucket, key, "");
    else {
      const listed = objectOf(walked.attributes, walked.xattr);
      const object = (hasVersions ? await unlessGone(settleDoubt(bucket, listed)) : null) ?? listed;
      // A mount can move a file here from a bucket with versions.
      const id = (hasVersions ? object.versionId : null) ?? "null";
      yield { key, version: { id, isLatest: true, isMarker: false, object } };
    }
  }
}

function xmlOf(Key: string, { id, isLatest, isMarker, object }: NonNullable<Row["version"]>, bucket: Bucket): XmlContent {
  const common = { Key, VersionId: id, IsLatest: isLatest, LastModified: dateOf(object.modified) };
  if (isMarker) return { DeleteMarker: { ...common, Owner: ownerOf(bucket.attributes.uid) } };
  const Owner = ownerOf(object.attributes.uid);
  return { Version: { ...common, ETag: `"${object.etag}"`, Size: object.sizeBytes, StorageClass: "STANDARD", Owner } };
}

export async function listVersions(store: Store, request: S3Request): Promise<S3Response> {
  const bucket = await store.bucket(request.caller, request.bucket);
  const hasVersions = (await versioningOf(bucket)) !== "Off";
  if (hasVersions) mustOwn(bucket);
  const { prefix, delimiter, countMax, encodingType, shown } = listQueryOf(request, "max-keys");
  const [after, afterId] = [bytesOfText(request.query.get("key-marker") ?? ""), request.query.get("version-id-marker") ?? ""];
  if (afterId !== "" && (after === "" || !versionIdForm.test(afterId)))
    throw invalidParameter("version-id-marker", afterId, "A version-id marker must be the id of a version, and needs a key marker.");
  const { items, isTruncated } = await takePage(
    rows(bucket, { prefix, delimiter, after, countHint: countMax + 1 }, afterId, hasVersions),
    countMax,
  );
  const last = isTruncated ? items.at(-1) : undefined;
  return xmlResponse("ListVersionsResult", {
    Name: bucket.name,
    Prefix: shown(prefix),
    KeyMarker: shown(after),
    VersionIdMarker: afterId,
    NextKeyMarker: last && shown(last.key),
    NextVersionIdMarker: last?.version?.id,
    MaxKeys: countMax,
    Delimiter: delimiter === "" ? null : shown(delimiter),
    EncodingType: encodingType,
    IsTruncated: isTruncated,
    "#": items.map(({ key, version }) => version && xmlOf(shown(key), version, bucket)),
    CommonPrefixes: items.map(({ key, version }) => (version === null ? { Prefix: shown(key) } : null)),
  });
}
