/** Tags of objects and buckets: their limits, their two forms in requests, and where they are. */
import type { InodeNumber } from "@cfs/core";
import type { Vfs } from "@cfs/vfs";
import type { S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { arePairs } from "../store/stored-object.ts";
import type { Pairs } from "../store/stored-object.ts";
import { damaged, readStored } from "../store/xattrs.ts";
import { readXml } from "../xml/xml-reader.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
import { xmlResponse } from "../xml/xml-writer.ts";

export const objectTagsMax = 10;
export const bucketTagsMax = 50;
const keyLengthMax = 128;
const valueLengthMax = 256;

function checked(tags: Pairs, countMax: number): Pairs {
  if (tags.length > countMax) throw new S3Error("InvalidTag", `There are ${tags.length} tags. The limit is ${countMax}.`);
  if (new Set(tags.map(([key]) => key)).size < tags.length) throw new S3Error("InvalidTag", "Two tags have the same key.");
  for (const [key, value] of tags) {
    if (key === "" || key.length > keyLengthMax) throw new S3Error("InvalidTag", `The key of a tag has 1 to ${keyLengthMax} characters.`);
    if (value.length > valueLengthMax) throw new S3Error("InvalidTag", `The value of a tag has at most ${valueLengthMax} characters.`);
    if (/\p{Cc}/u.test(key + value)) throw new S3Error("InvalidTag", "A tag must not have control characters.");
  }
  return tags.toSorted(([one], [other]) => (one < other ? -1 : 1));
}

export function tagsOfHeader({ headers }: Pick<S3Request, "headers">): Pairs {
  const text = headers.get("x-amz-tagging");
  return text === undefined ? [] : checked([...new URLSearchParams(Buffer.from(text, "latin1").toString())], objectTagsMax);
}

export function tagsOfXml(set: XmlNode, countMax: number): Pairs {
  const tags = set.only("Tag").children("Tag");
  return checked(
    tags.map((tag) => [tag.requiredText("Key"), tag.requiredText("Value")]),
    countMax,
  );
}

export async function tagsOfBody(request: S3Request, countMax: number): Promise<Pairs> {
  return tagsOfXml((await readXml(request, "Tagging")).only("TagSet").requiredChild("TagSet"), countMax);
}

export async function readTags(vfs: Vfs, ino: InodeNumber): Promise<Pairs> {
  const tags = (await readStored(vfs, ino, "tags")) ?? [];
  if (!arePairs(tags)) throw damaged("tags");
  return tags;
}

export function tagsResponse(tags: Pairs, headers: S3Response["headers"] = {}): S3Response {
  return xmlResponse("Tagging", { TagSet: { Tag: tags.map(([Key, Value]) => ({ Key, Value })) } }, headers);
}
