/**
 * Stores one file for an administrator. In a bucket it is a PutObject of the bucket's owner, so
 * versions, locks, encryption and policies hold. Elsewhere it is a file of the directory's owner.
 *
 * Invariants: the file has no name until it is whole, and is durable on return. It replaces only
 * the very file that had the name at the begin, and only if the sender has asked for that.
 */
import { createHash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { accessAclName } from "@cfs/namespace";
import type { Attributes, Awaitable, CachedVfs } from "@cfs/vfs";
import type { RequestBody } from "../http/request-body.ts";
import { S3Error } from "../http/s3-error.ts";
import type { S3Service } from "../operations.ts";
import { durably } from "../store/durably.ts";
import { keyOfPath } from "../store/key-paths.ts";
import { stageIn } from "../store/staged-file.ts";
import { Store } from "../store/store.ts";
import { describe, isSameContent } from "../store/stored-object.ts";
import { findEntry, superuser } from "../store/walk.ts";
import { storedName } from "../store/xattrs.ts";
import { callerAs, runDirectly, textBody } from "./direct-request.ts";

export interface Sender {
  readonly sizeBytes: number;
  /** Empty if it is not known. */
  readonly contentType: string;
  readonly mayReplace: boolean;
  /** For the policy of a bucket. */
  readonly address: string;
  /** The next bytes. The first call shows that the upload has passed its early checks. */
  take(): Promise<Uint8Array>;
}

export interface Target {
  /** The top, and then the directory of each name but the last. */
  readonly line: readonly Attributes[];
  readonly names: readonly Name[];
  /** The index in `line` of a bucket that the gateways serve; 0 for none. */
  readonly bucketDepth: number;
  readonly tenant: string;
}

/** With one of these a directory is a bucket, also while no gateway serves its root. */
const bucketSettings = ["versioning", "lock", "encryption", "policy", "ownership"].map(storedName);

export function changedDuringUpload(): CfsError {
  const next = "look at the directory, and upload the file again";
  return new CfsError("AGAIN", "somebody has changed this name during the upload, so nothing was stored", { details: { next } });
}

async function pour(sender: Sender, sink: (bytes: Buffer) => Awaitable<void>): Promise<void> {
  for (let leftBytes = sender.sizeBytes; leftBytes > 0;) {
    const bytes = await sender.take();
    leftBytes -= bytes.length;
    if (leftBytes < 0) throw new CfsError("INVALID", `the upload has more than the ${sender.sizeBytes} bytes that it has announced`);
    await sink(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  }
}

async function bucketDepthOf(vfs: CachedVfs, { line, bucketDepth }: Target): Promise<number> {
  for (const [depth, { ino }] of [...line.entries()].slice(1).toReversed())
    if ((await vfs.listXattr(ino, superuser)).some((name) => bucketSettings.includes(name))) return depth;
  return bucketDepth;
}

function bodyOf(sender: Sender): RequestBody {
  return {
    ...textBody(""),
    sizeBytes: sender.sizeBytes,
    async pour(sink) {
      const md5 = createHash("md5");
      await pour(sender, (bytes) => (md5.update(bytes), sink(bytes)));
      return { sizeBytes: sender.sizeBytes, md5: md5.digest("hex"), checksum: null };
    },
  };
}

async function putObject(vfs: CachedVfs, service: S3Service, target: Target, old: Attributes | null, sender: Sender): Promise<void> {
  const { line, names, bucketDepth, tenant } = target;
  const [root, bucket] = line.slice(bucketDepth - 1) as [Attributes, Attributes];
  const path = names.slice(bucketDepth).join("/");
  const text = Buffer.from(path, "latin1").toString();
  const key = Buffer.from(text).toString("latin1") === path ? keyOfPath(text) : null;
  if (key === null)
    throw new CfsError("INVALID", "this path cannot be the key of an object", { details: { next: "use UTF-8 of at most 1,024 bytes" } });
  const headers = new Map([old === null ? ["if-none-match", "*"] : ["if-match", `"${(await describe(vfs, old)).etag}"`]]);
  if (sender.contentType !== "") headers.set("content-type", sender.contentType);
  const caller = callerAs(bucket, { vfs, root: root.ino, tenant });
  const fields = { caller, bucket: names[bucketDepth - 1] ?? "", key, headers, body: bodyOf(sender), sourceAddress: sender.address };
  await runDirectly(service, { operation: "PutObject", ...fields }).catch((reason: unknown) => {
    throw reason instanceof S3Error && ["PreconditionFailed", "NoSuchKey"].includes(reason.code) ? changedDuringUpload() : reason;
  });
}

/** So a private file stays private. Set-id bits do not pass to new content. */
async function copyRights(vfs: CachedVfs, old: Attributes, ino: Attributes["ino"]): Promise<void> {
  const hasAcl = async (of: Attributes["ino"]): Promise<boolean> => (await vfs.listXattr(of, superuser)).includes(accessAclName);
  if (await hasAcl(old.ino)) await vfs.setXattr(ino, accessAclName, await vfs.getXattr(old.ino, accessAclName), 0, false, superuser);
  else if (await hasAcl(ino)) await vfs.removeXattr(ino, accessAclName, superuser);
  await vfs.setAttributes(ino, { uid: old.uid, gid: old.gid, mode: old.mode & 0o777 }, superuser);
}

async function putFile(vfs: CachedVfs, { line, names }: Target, old: Attributes | null, sender: Sender): Promise<void> {
  const [directory, name] = [line.at(-1) as Attributes, names.at(-1) as Name];
  const { user: caller } = callerAs(directory, { vfs, root: directory.ino, tenant: "" });
  const place = { store: new Store(), vfs, name: "", ino: directory.ino, attributes: directory, caller, tenant: null };
  await using file = await stageIn(place, directory);
  await pour(sender, (bytes) => file.append(bytes));
  // A server that rejects a write or the new owner would still apply the rename behind it.
  await file.sync();
  if (old !== null) await durably(vfs, () => copyRights(vfs, old, file.ino));
  const isExpected = (found: Attributes | null): boolean => (found === null || old === null ? found === old : isSameContent(found, old));
  const isNamed = await durably(vfs, () => vfs.swaps.swap({ parent: directory.ino, name, ino: file.ino, isExpected }, caller));
  if (!isNamed) throw changedDuringUpload();
}

export async function upload(vfs: CachedVfs, service: S3Service, target: Target, sender: Sender): Promise<void> {
  const old = await findEntry(vfs, (target.line.at(-1) as Attributes).ino, target.names.at(-1) as Name, superuser);
  if (old !== null && old.kind !== "file")
    throw new CfsError("INVALID", `a ${old.kind} has this name`, { details: { next: "give your file another name" } });
  if (old !== null && !sender.mayReplace) throw new CfsError("EXISTS", "a file with this name exists");
  const bucketDepth = await bucketDepthOf(vfs, target);
  await (bucketDepth === 0 ? putFile(vfs, target, old, sender) : putObject(vfs, service, { ...target, bucketDepth }, old, sender));
}
