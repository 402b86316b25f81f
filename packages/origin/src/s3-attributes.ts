/**
 * What a new object keeps of an old one: its type and metadata, encryption, tags, lock and ACL. S3
 * takes all of these with the request that makes the object, so it never exists without them.
 *
 * Invariant: a store that hides tags, locks or ACLs, or has none, refuses no upload for that.
 */
import { statusOf } from "@cfs/object-store";
import type { S3Store } from "@cfs/object-store";
import type { Heritage, Upload } from "./bucket.ts";
import { contentTypeOf, unknownType } from "./content-types.ts";
import { textOfBytes } from "./keys.ts";

export type Call<Result> = Parameters<typeof S3Store.prototype.request<Result>>[0];
type Client = Parameters<Call<unknown>>[0];
type Head = Parameters<Parameters<Client["headObject"]>[2]>[1] & object;
type Acl = Parameters<Parameters<Client["getObjectAcl"]>[2]>[1] & object;
export type S3Attributes = Omit<Parameters<Client["createMultipartUpload"]>[0], "Bucket" | "Key">;

export interface AttributeReader {
  readonly nowMs: number;
  readonly ask: <Result>(key: string, call: Call<Result>) => Promise<Result>;
}

/** The metadata `x-amz-meta-cfs-upload`. */
export const tokenName = "cfs-upload";
/** Tools such as rclone keep sums and times of the bytes there, and would trust the old ones. */
const metadataOfBytes = /md5|sha-?\d|crc|checksum|hash|mtime|last.modified|s3cmd-attrs/i;
const groups = "http://acs.amazonaws.com/groups/global/";
/** More stores know these than single grants. */
const cannedAcls: ReadonlyMap<string, S3Attributes["ACL"]> = new Map([
  [`READ uri="${groups}AllUsers"`, "public-read"],
  [`READ uri="${groups}AllUsers",WRITE uri="${groups}AllUsers"`, "public-read-write"],
  [`READ uri="${groups}AuthenticatedUsers"`, "authenticated-read"],
] as const);
const grantFields = { FULL_CONTROL: "GrantFullControl", READ: "GrantRead", READ_ACP: "GrantReadACP", WRITE_ACP: "GrantWriteACP" } as const;
const dayMs = 86_400_000;

/** With 200, the store has ignored the query, and the SDK could not parse the object. */
function unlessHidden(reason: unknown): null {
  if ([200, 400, 403, 404, 405, 501].includes(statusOf(reason)) && (reason as Error).name !== "RequestTimeout") return null;
  throw reason;
}

function headOf({ ask }: AttributeReader, key: string): Promise<Head | null> {
  return ask(key, (client, Bucket) =>
    client.headObject({ Bucket, Key: textOfBytes(key) }).catch((reason: unknown) => {
      if (statusOf(reason) !== 404) throw reason;
      return null;
    }),
  );
}

function contentOf(head: Head, key: string, firstBytes: Uint8Array | null): S3Attributes {
  const { ContentType, ContentEncoding, ContentLanguage, ContentDisposition, CacheControl, WebsiteRedirectLocation, Metadata = {} } = head;
  const expires = new Date(head.ExpiresString ?? Number.NaN);
  // cfs has written it under a name that told no type, such as `page.tmp`.
  const type = ContentType === undefined || (ContentType === unknownType && tokenName in Metadata) ? contentTypeOf(key) : ContentType;
  const kept = {
    ContentType: type,
    ContentLanguage,
    ContentDisposition,
    CacheControl,
    WebsiteRedirectLocation,
    ...(expires.getTime() >= 0 && { Expires: expires }),
  };
  if (firstBytes === null) return { ...kept, ContentEncoding, Metadata, StorageClass: head.StorageClass };
  const isUnpacked = ContentEncoding === "gzip" && (firstBytes[0] !== 0x1f || firstBytes[1] !== 0x8b);
  const metadata = Object.entries(Metadata).filter(([name]) => !metadataOfBytes.test(name));
  return { ...kept, ...(!isUnpacked && { ContentEncoding }), Metadata: Object.fromEntries(metadata) };
}

/** No object loses a KMS key because another one takes its place. */
function encryptionOf(heads: readonly Head[]): S3Attributes {
  const head = heads.find((one) => one.SSEKMSKeyId !== undefined) ?? heads.find((one) => one.ServerSideEncryption !== undefined);
  const { ServerSideEncryption, SSEKMSKeyId, BucketKeyEnabled } = head ?? {};
  return { ServerSideEncryption, SSEKMSKeyId, BucketKeyEnabled };
}

/** Not each store counts the tags in its answer to a HEAD. */
async function tagsOf({ ask }: AttributeReader, key: string, { TagCount = 0 }: Head): Promise<S3Attributes> {
  const found = await ask(key, (client, Bucket) => {
    const asking = client.getObjectTagging({ Bucket, Key: textOfBytes(key) });
    return TagCount > 0 ? asking : asking.catch(unlessHidden);
  });
  const pairs = (found?.TagSet ?? []).map(({ Key = "", Value = "" }) => `${encodeURIComponent(Key)}=${encodeURIComponent(Value)}`);
  return pairs.length === 0 ? {} : { Tagging: pairs.join("&") };
}

/**
 * A retention in the request replaces the default of the bucket, so it must not be the weaker one.
 */
async function lockOf({ ask, nowMs }: AttributeReader, key: string, head: Head): Promise<S3Attributes> {
  const { ObjectLockMode, ObjectLockRetainUntilDate: until, ObjectLockLegalHoldStatus } = head;
  const hold: S3Attributes = ObjectLockLegalHoldStatus === "ON" ? { ObjectLockLegalHoldStatus } : {};
  if (ObjectLockMode === undefined || until === undefined || until.getTime() <= nowMs) return hold;
  const setting = await ask(key, (client, Bucket) => client.getObjectLockConfiguration({ Bucket }).catch(unlessHidden));
  const { Mode, Days = 0, Years = 0 } = setting?.ObjectLockConfiguration?.Rule?.DefaultRetention ?? {};
  const untilMs = Math.max(until.getTime(), nowMs + (Days + 365 * Years) * dayMs);
  if (untilMs > until.getTime() && (Mode === "COMPLIANCE" || Mode === ObjectLockMode)) return hold;
  return { ...hold, ObjectLockMode: Mode === "COMPLIANCE" ? Mode : ObjectLockMode, ObjectLockRetainUntilDate: new Date(untilMs) };
}

/**
 * Nothing for an object that only its owner may use, so a bucket without ACLs takes the request.
 */
function aclOf({ Owner, Grants = [] }: Acl): S3Attributes {
  const grants = Grants.map(({ Grantee: { URI, ID = "", EmailAddress } = {}, Permission }) => ({
    permission: Permission,
    grantee: URI !== undefined ? `uri="${URI}"` : ID === "" && EmailAddress !== undefined ? `emailAddress="${EmailAddress}"` : `id="${ID}"`,
  }));
  const ofOthers = grants.filter(({ grantee }) => grantee !== `id="${Owner?.ID ?? ""}"` && grantee !== 'id=""');
  if (ofOthers.length === 0) return {};
  const ACL = cannedAcls.get(
    ofOthers
      .map(({ permission, grantee }) => `${permission} ${grantee}`)
      .sort()
      .join(),
  );
  if (ACL !== undefined) return { ACL };
  const fields = Object.entries(grantFields).map(([permission, field]) => [
    field,
    grants
      .filter((one) => one.permission === permission)
      .map(({ grantee }) => grantee)
      .join(", "),
  ]);
  return Object.fromEntries(fields.filter(([, grantees]) => grantees !== "")) as S3Attributes;
}

/**
 * A renamed file keeps what its old object has. Any other takes over from the object that it
 * replaces, because editors save by a rename or by a new file. An ACL opens the bytes to others, so
 * only the same file under the same key keeps it.
 */
export async function attributesFor(
  reader: AttributeReader,
  { key, oldEtag }: Upload,
  { oldKey, isEdit }: Heritage,
  firstBytes: Uint8Array | null,
): Promise<S3Attributes> {
  const [renamed, replaced] = await Promise.all([
    oldKey === "" ? null : headOf(reader, oldKey),
    oldEtag === "" ? null : headOf(reader, key),
  ]);
  const [model, modelKey] = renamed === null ? [replaced, key] : [renamed, oldKey];
  if (model === null) return { ContentType: contentTypeOf(key) };
  const askAcl: Call<Acl | null> = (client, Bucket) => client.getObjectAcl({ Bucket, Key: textOfBytes(key) }).catch(unlessHidden);
  const [tags, lock, acl] = await Promise.all([
    tagsOf(reader, modelKey, model),
    lockOf(reader, modelKey, model),
    isEdit && replaced !== null ? reader.ask(key, askAcl) : null,
  ]);
  const encryption = encryptionOf([renamed, replaced].filter((head) => head !== null));
  return { ...contentOf(model, key, firstBytes), ...encryption, ...tags, ...lock, ...(acl && aclOf(acl)) };
}

/** Beyond those for a plain object. */
export function rightsToKeep(attributes: S3Attributes): string[] {
  return [
    attributes.SSEKMSKeyId !== undefined && "kms:GenerateDataKey and kms:Decrypt for its key",
    attributes.Tagging !== undefined && "s3:PutObjectTagging",
    attributes.ObjectLockMode !== undefined && "s3:PutObjectRetention",
    attributes.ObjectLockLegalHoldStatus !== undefined && "s3:PutObjectLegalHold",
    (attributes.ACL !== undefined || Object.values(grantFields).some((field) => field in attributes)) && "s3:PutObjectAcl",
  ].filter((right) => right !== false);
}
