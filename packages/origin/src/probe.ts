/** Shows that a server can use a bucket, with one listing and one byte of an object. */
import { CfsError, gatewayHostId, shownName, shownText } from "@cfs/core";
import { isUsableName } from "@cfs/namespace";
import type { OriginBucket } from "./bucket.ts";
import { isUsableObject } from "./keys.ts";
import { partsOfUrl } from "./settings.ts";

/** Some of the first keys may be empty, or stand for folders. */
const sampleKeys = 100;

export async function probe(bucket: OriginBucket, clusterId: string, mayBeEmpty: boolean): Promise<void> {
  const { url } = bucket.access;
  const { prefix } = partsOfUrl(url);
  const objects = await bucket.firstKeys(prefix, sampleKeys);
  // A listing could wait for itself, and would show its own directory again and again.
  if (bucket.hostId === gatewayHostId(clusterId))
    throw new CfsError("INVALID", `${shownText(url)} is served by an S3 gateway of this very cluster`, {
      details: { next: "its objects are files here already; use their directory, or a link to it" },
    });
  if (objects.length === 0 && prefix !== "" && !mayBeEmpty)
    throw new CfsError("NOT_FOUND", `no key begins with ${shownText(url)}/`, {
      details: { next: "check the prefix, which must name a folder; or put a first object there" },
    });
  const sample = objects.find(({ key, sizeBytes }) => sizeBytes > 0 && key.split("/").every(isUsableName));
  if (sample === undefined) return;
  if (!isUsableObject(sample))
    throw new CfsError("NOT_SUPPORTED", `the store gives no ETag for ${shownName(sample.key)}, so cfs could mix two versions of a file`);
  try {
    await bucket.read(sample, { offsetBytes: 0, lengthBytes: 1 });
  } catch (reason) {
    // The store has checked the right before it has looked at the class of the object.
    if (!CfsError.from(reason).text.endsWith("is archived")) throw reason;
  }
}
