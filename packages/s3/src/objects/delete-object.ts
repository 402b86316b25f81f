/** DeleteObject and DeleteObjects. A key that has no object counts as deleted. */
import { inParallel } from "@cfs/core";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { WriteConditions } from "../store/conditions.ts";
import type { Removal } from "../store/hooks.ts";
import type { Store } from "../store/store.ts";
import { readXml } from "../xml/xml-reader.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import { versionHeader } from "./object-headers.ts";
import { conditionBytesOf, conditionSecOf, deleteConditionHeaders, unlessEmpty, writeConditionsOf } from "./preconditions.ts";

interface Target {
  readonly key: string;
  readonly versionId: string | null;
  readonly conditions: WriteConditions | undefined;
}

const keysMax = 1000;
/** Deletes that run together share a sync. */
const parallelMax = 250;

async function deleteOne(store: Store, request: S3Request): Promise<S3Response> {
  const bucket = await store.bucket(request.caller, request.bucket);
  const change = { bucket, key: request.key, request, conditions: writeConditionsOf(request) };
  const removal = await store.hooks.remove(change, request.query.get("versionId") ?? null);
  return { status: 204, headers: { ...versionHeader(removal), "x-amz-delete-marker": removal.isDeleteMarker ? "true" : undefined } };
}

async function remove(store: Store, request: S3Request, { key, versionId, conditions }: Target): Promise<Removal> {
  const access = { action: "DeleteObject", key, versionId, ifMatch: conditions?.ifMatch };
  const bucket = await store.hooks.authorize(request, request.bucket, access, store);
  // The headers of the response are not those of one key.
  const own = { headers: request.headers, responseHeaders: {} };
  return store.hooks.remove({ bucket, key, request: own, conditions }, versionId);
}

function targetOf(node: XmlNode): Target {
  node.only("Key", "VersionId", "ETag", "LastModifiedTime", "Size");
  const conditions = unlessEmpty({
    ifMatch: node.text("ETag") ?? undefined,
    modifiedSec: conditionSecOf("LastModifiedTime", node.text("LastModifiedTime")?.trim()),
    sizeBytes: conditionBytesOf("Size", node.text("Size")?.trim()),
  });
  return { key: node.requiredText("Key"), versionId: node.text("VersionId"), conditions };
}

async function deleteMany(store: Store, request: S3Request): Promise<S3Response> {
  await store.bucket(request.caller, request.bucket);
  const list = (await readXml(request, "Delete")).only("Object", "Quiet");
  const isQuiet = list.boolean("Quiet") ?? false;
  const targets = list.children("Object").map(targetOf);
  if (targets.length === 0 || targets.length > keysMax) throw new S3Error("MalformedXML", `A request deletes 1 to ${keysMax} keys.`);
  const results: (XmlContent | null)[] = targets.map(() => null);
  await inParallel(targets.entries(), parallelMax, async ([index, target]) => {
    const named = { Key: target.key, VersionId: target.versionId };
    try {
      const { isDeleteMarker, versionId } = await remove(store, request, target);
      if (!isQuiet)
        results[index] = { Deleted: { ...named, ...(isDeleteMarker && { DeleteMarker: true, DeleteMarkerVersionId: versionId }) } };
    } catch (reason) {
      const { code, message } = S3Error.from(reason);
      results[index] = { Error: { ...named, Code: code, Message: message } };
    }
  });
  return xmlResponse("DeleteResult", { "#": results });
}

export function deleteObject(store: Store): Operation[] {
  return [
    { name: "DeleteObject", headers: deleteConditionHeaders, handle: (request) => deleteOne(store, request) },
    { name: "DeleteObjects", handle: (request) => deleteMany(store, request) },
  ];
}
