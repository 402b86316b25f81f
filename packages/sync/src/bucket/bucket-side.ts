/** An s3:// URL as the source or the target of a sync. */
import { UsageError } from "@cfs/core";
import type { S3StoreOptions } from "@cfs/object-store";
import type { Folder, Side } from "../folder.ts";

const urlBytesMax = 1000;

export interface BucketOptions extends S3StoreOptions {
  /** Its objects may describe set-id programs and devices. */
  readonly isTrusted?: boolean;
}

/** Sends no request. */
export async function bucketSide({ isTrusted = false, ...options }: BucketOptions): Promise<Side> {
  if (Buffer.byteLength(options.url) > urlBytesMax) throw new UsageError(`the URL of a bucket has at most ${urlBytesMax} bytes`);
  const [bucket = "", ...rest] = options.url.replace(/^s3:\/\//i, "").split("/");
  const names = rest.filter((name) => name !== "" && name !== ".");
  if (!/^\w[\w.-]*$/.test(bucket) || names.includes(".."))
    throw new UsageError(`"${options.url}" names no bucket; expected s3://BUCKET/PREFIX`);
  // A sync between directories does not wait for this code.
  const [{ S3Store }, { BucketFolder }] = await Promise.all([import("@cfs/object-store"), import("./bucket-folder.ts")]);
  const store = await S3Store.open({ ...options, url: `s3://${bucket}` });
  const urls = [bucket, ...names].map((_, index, all) => `s3://${all.slice(0, all.length - index).join("/")}`);
  const Prefix = names.map((name) => `${name}/`).join("");
  const top = (): Folder => new BucketFolder(store, Prefix, "", isTrusted);
  return {
    location: urls[0] ?? "",
    ancestry: () => Promise.resolve(urls),
    async open() {
      const { Contents = [] } = await store.request((client, Bucket) =>
        client.listObjectsV2({ Bucket, Prefix, MaxKeys: 1, EncodingType: "url" }),
      );
      return Prefix === "" || Contents.length > 0 ? top() : null;
    },
    create: () => Promise.resolve(top()),
    flush: () => Promise.resolve(),
    [Symbol.dispose]: () => store.close(),
  };
}
