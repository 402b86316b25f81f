/** The operations on buckets themselves. */
import { mayExecute, mayRead } from "@cfs/namespace";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { bucketTagsMax, readTags, tagsOfBody, tagsResponse } from "../objects/tags.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { writeSetting } from "../store/xattrs.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { createBucket } from "./create-bucket.ts";
import { deleteBucket } from "./delete-bucket.ts";
import { listBuckets } from "./list-buckets.ts";

async function getTags(bucket: Bucket): Promise<S3Response> {
  mustOwn(bucket);
  const tags = await readTags(bucket.vfs, bucket.ino);
  if (tags.length === 0) throw new S3Error("NoSuchTagSet", "The bucket has no tags.", { fields: { BucketName: bucket.name } });
  return tagsResponse(tags);
}

async function setTags(bucket: Bucket, request: S3Request): Promise<S3Response> {
  mustOwn(bucket);
  await writeSetting(bucket, "tags", request.method === "DELETE" ? null : await tagsOfBody(request, bucketTagsMax));
  return { status: 204 };
}

export function bucketOperations(store: Store, region: string): Operation[] {
  const onBucket = (
    name: Operation["name"],
    mask: number,
    answer: (bucket: Bucket, request: S3Request) => ReturnType<Operation["handle"]>,
  ): Operation => ({
    name,
    async handle(request) {
      const bucket = await store.bucket(request.caller, request.bucket);
      await bucket.vfs.access(bucket.ino, mask, bucket.caller);
      return answer(bucket, request);
    },
  });
  return [
    { name: "ListBuckets", handle: (request) => listBuckets(request, region) },
    { name: "CreateBucket", handle: createBucket },
    { name: "DeleteBucket", handle: (request) => deleteBucket(store, request) },
    onBucket("HeadBucket", mayRead | mayExecute, () => ({ headers: { "x-amz-bucket-region": region } })),
    // AWS reports its first region as the empty text.
    onBucket("GetBucketLocation", mayExecute, () => xmlResponse("LocationConstraint", region === "us-east-1" ? "" : region)),
    onBucket("GetBucketRequestPayment", mayExecute, () => xmlResponse("RequestPaymentConfiguration", { Payer: "BucketOwner" })),
    onBucket("GetBucketTagging", mayExecute, getTags),
    onBucket("PutBucketTagging", mayExecute, setTags),
    onBucket("DeleteBucketTagging", mayExecute, setTags),
  ];
}
