/**
 * Decides as whom a request acts, from the policy and the ACLs of its bucket.
 *
 * 1. A Deny of the policy refuses it. Only the owner's access to the policy itself is exempt.
 * 2. An Allow or an ACL lets it act as the user who has stored that policy or ACL.
 * 3. Otherwise it acts as the user of its key. Without a key it is refused.
 *
 * In each case the permissions of the files decide the rest. Only grants that are in force count.
 */
import { wallMs } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { Caller } from "@cfs/vfs";
import type { S3Caller } from "../auth/caller.ts";
import { encryptionAlgorithm, encryptionHeader } from "../buckets/encryption.ts";
import type { Drives } from "../buckets/encryption.ts";
import { customerPrefix, showEncryption, sourcePrefix } from "../encryption/encryption-headers.ts";
import { laterSteps } from "../http/fulfilled-headers.ts";
import type { S3Request, S3Response } from "../http/operation.ts";
import { routes } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { uploadIdOf } from "../multipart/upload-access.ts";
import { findUpload } from "../multipart/uploads.ts";
import { Setting } from "../rules/setting.ts";
import type { Access } from "../store/hooks.ts";
import { openObject } from "../store/open-object.ts";
import type { Bucket, Store } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { lockHeaders } from "../versions/lock-rules.ts";
import { asksToBypass } from "../versions/versioned-objects.ts";
import { aclHeader, aclSetting, bucketAclAllows, letsRead, parseAcl, readObjectAcl } from "./acl.ts";
import { aclInForce, mayGrant } from "./grants-in-force.ts";
import type { ConditionKey } from "./policy-conditions.ts";
import { judge, knownActions, parsePolicy } from "./policy.ts";
import type { Policy } from "./policy.ts";

type Next = (request: S3Request) => Promise<S3Response>;

export const policySetting: Setting<Policy> = new Setting("policy", (text) => parsePolicy(text, null));

const policyActions = ["GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy"];

const accessDenied = (): S3Error =>
  new S3Error("AccessDenied", "Access Denied. The request has no signature, and no policy or ACL allows it. Use an access key.");
const isDenied = (reason: unknown): boolean => S3Error.from(reason).code === "AccessDenied";

/** Some headers do what other operations do, and need their actions too. */
function actionsOf({ action, versionId }: Access, request: S3Request): string[] {
  const { headers } = request;
  const ofVersion = `s3:${action.replace("Object", "ObjectVersion")}`;
  const actions = [versionId !== null && knownActions.includes(ofVersion) ? ofVersion : `s3:${action}`];
  if (asksToBypass(request)) actions.push("s3:BypassGovernanceRetention");
  if (action !== "PutObject") return actions;
  const [hasMode, hasDate, hasHold] = lockHeaders.map((name) => headers.has(name));
  if (hasMode === true || hasDate === true) actions.push("s3:PutObjectRetention");
  if (hasHold === true) actions.push("s3:PutObjectLegalHold");
  if (headers.has("x-amz-tagging")) actions.push("s3:PutObjectTagging");
  if (parseAcl(headers.get(aclHeader) ?? "private") !== "private") actions.push("s3:PutObjectAcl");
  return actions;
}

/**
 * A Deny of these refuses the request too. A user may do what the files permit, so a Deny must not
 * end where a request names a version.
 */
function alsoDeniedBy({ action, versionId }: Access, { operation }: S3Request): string[] {
  const actions = versionId === null ? [] : [`s3:${action}`];
  if (operation !== "GetObjectAttributes") return actions;
  return [...actions, "s3:GetObjectAttributes", ...(versionId === null ? [] : ["s3:GetObjectVersionAttributes"])];
}

export class Admission {
  readonly #store: Store;
  readonly #clock: Pick<Clock, "wallTime">;
  readonly #drives: Drives;
  /** Who has really sent a request that acts as another user. */
  readonly #senders: WeakMap<S3Caller, S3Caller> = new WeakMap();
  /** Callers that the ACL of one file has admitted. */
  readonly #onlyFile: WeakMap<Caller, InodeNumber> = new WeakMap();

  constructor(store: Store, clock: Pick<Clock, "wallTime">, drives: Drives) {
    this.#store = store;
    this.#clock = clock;
    this.#drives = drives;
  }

  async intercept(request: S3Request, next: Next): Promise<S3Response> {
    const { operation, caller, method } = request;
    if (operation === "ListBuckets" || operation === "CreateBucket" || operation === "Preflight") return next(request);
    const bucket = await this.#store.bucket(caller, request.bucket);
    const isSigned = caller.accessKey !== null;
    // Each of its keys is judged by itself.
    if (operation === "DeleteObjects") return next({ ...request, isPublic: await this.#hasGrants(bucket) });
    const access = { action: routes[operation].action, key: request.key || null, versionId: request.query.get("versionId") ?? null };
    const author = await this.#authorFor(request, bucket, access);
    const isRead = method === "GET" || method === "HEAD";
    if (isSigned && (author === null || isRead)) {
      try {
        return await next(request);
      } catch (reason) {
        // A read can be tried again, so a grant never takes a user's own rights away.
        if (!isRead || !isDenied(reason)) throw reason;
        const user = author ?? (await this.#authorOfObjectAcl(request, bucket));
        if (user === null) throw reason;
        return next(this.#actingAs(request, user));
      }
    }
    const user = author ?? (await this.#authorOfObjectAcl(request, bucket));
    if (user === null) throw accessDenied();
    return next(this.#actingAs(request, user));
  }

  /** For the source of a copy, and for each key of DeleteObjects. */
  async authorize(request: S3Request, bucketName: string, access: Access): Promise<Bucket> {
    const caller = this.#senders.get(request.caller) ?? request.caller;
    const bucket = await this.#store.bucket(caller, bucketName);
    const author = await this.#authorFor({ ...request, caller }, bucket, access);
    if (author === null && caller.accessKey === null) throw accessDenied();
    return author === null ? bucket : { ...bucket, caller: author };
  }

  /** Another object can have taken the key since its ACL was read. */
  mayRead({ caller }: Bucket, ino: InodeNumber): boolean {
    return (this.#onlyFile.get(caller) ?? ino) === ino;
  }

  #actingAs(request: S3Request, user: Caller): S3Request {
    const caller = { ...request.caller, user };
    this.#senders.set(caller, request.caller);
    return { ...request, caller, isPublic: true };
  }

  async #hasGrants(bucket: Bucket): Promise<boolean> {
    return ((await policySetting.read(bucket)) ?? (await aclSetting.read(bucket))) !== null;
  }

  /** Throws for a Deny. Null if nothing is granted, or if the caller needs no grant. */
  async #authorFor(request: S3Request, bucket: Bucket, access: Access): Promise<Caller | null> {
    if (policyActions.includes(access.action) && this.#isOwner(request, bucket)) return null;
    const policy = await policySetting.read(bucket);
    const isOwner = this.#isOwner(request, bucket);
    const acl = isOwner ? null : await aclInForce(bucket, await aclSetting.read(bucket));
    if (policy === null && acl === null) return null;
    const uid = request.caller.accessKey === null ? null : request.caller.user.uid;
    const actions = actionsOf(access, request);
    const encryption = policy === null ? request.headers : await this.#encryptionHeaders(request, bucket, access);
    const facts = (name: ConditionKey): string | undefined => this.#fact(request, access, encryption, name);
    const verdictOf = (action: string): string | null => policy && judge(policy.value, { uid, action, key: access.key, facts });
    const verdicts = actions.map(verdictOf);
    if ([...verdicts, ...alsoDeniedBy(access, request).map(verdictOf)].includes("deny"))
      throw new S3Error("AccessDenied", "The policy of the bucket denies this.");
    // Who could change the policy could grant itself all the rest.
    if (isOwner || policyActions.includes(access.action)) return null;
    if (policy !== null && verdicts.every((verdict) => verdict === "allow") && (await mayGrant(bucket, policy.value))) return policy.author;
    return acl !== null && actions.every((action) => bucketAclAllows(acl.value, action, uid !== null)) ? acl.author : null;
  }

  #isOwner({ caller }: S3Request, { attributes }: Bucket): boolean {
    return caller.accessKey !== null && (caller.user.uid === 0 || caller.user.uid === attributes.uid);
  }

  async #authorOfObjectAcl({ operation, key, query, caller }: S3Request, bucket: Bucket): Promise<Caller | null> {
    if (routes[operation].action !== "GetObject") return null;
    let ino: InodeNumber;
    try {
      await using open = await this.#store.hooks.open({ ...bucket, caller: superuser }, key, query.get("versionId") ?? null);
      ino = open.object.attributes.ino;
    } catch (reason) {
      // Who may not read a key does not learn whether it exists.
      if (S3Error.from(reason).status < 500) return null;
      throw reason;
    }
    const acl = await aclInForce(bucket, await readObjectAcl(bucket, ino));
    if (acl === null || !letsRead(acl.value, caller.accessKey !== null)) return null;
    const author = { ...acl.author };
    this.#onlyFile.set(author, ino);
    return author;
  }

  /** Only the start of an upload chooses its encryption, so its headers count for the parts. */
  async #encryptionHeaders(request: S3Request, bucket: Bucket, { action }: Access): Promise<S3Request["headers"]> {
    const { operation, headers, key } = request;
    const isLater = laterSteps.includes(operation);
    if (isLater && action === "PutObject") {
      const upload = await findUpload(bucket, key, uploadIdOf(request));
      if (upload?.encryption !== undefined) return new Map(upload.encryption.asked);
      // A client that has lost the answer completes again. Only the object is left then.
      const isRepeated = upload === null && operation === "CompleteMultipartUpload";
      await using made = isRepeated ? await openObject({ ...bucket, caller: superuser }, key) : null;
      if (made?.object.encrypted) {
        const responseHeaders: Record<string, string> = {};
        showEncryption({ headers, responseHeaders }, made.object.encrypted.keyName);
        return new Map(Object.entries(responseHeaders));
      }
    }
    const known = new Map(headers);
    if (isLater && this.#drives.encryption === "encrypted") known.set(encryptionHeader, encryptionAlgorithm);
    if (action === "GetObject" && operation.includes("Copy")) {
      known.delete(`${customerPrefix}algorithm`);
      if (headers.has(`${sourcePrefix}algorithm`)) known.set(`${customerPrefix}algorithm`, encryptionAlgorithm);
    }
    return known;
  }

  #fact(
    { operation, headers, query, sourceAddress, isSecure }: S3Request,
    { action, versionId, ifMatch }: Access,
    encryption: S3Request["headers"],
    name: ConditionKey,
  ): string | undefined {
    switch (name) {
      case "aws:sourceip":
        return sourceAddress;
      case "aws:securetransport":
        return String(isSecure);
      case "aws:currenttime":
        return new Date(wallMs(this.#clock)).toISOString();
      case "aws:referer":
        return headers.get("referer");
      case "aws:useragent":
        return headers.get("user-agent");
      case "s3:prefix":
      case "s3:delimiter":
        return action.startsWith("ListBucket") ? query.get(name.slice(3)) : undefined;
      case "s3:versionid":
        return versionId ?? undefined;
      case "s3:if-match":
        return operation === "DeleteObjects" ? ifMatch : headers.get("if-match");
      case "s3:if-none-match":
        return headers.get("if-none-match");
      case "s3:objectcreationoperation":
        return action === "PutObject" ? String(["PutObject", "CopyObject", "CompleteMultipartUpload"].includes(operation)) : undefined;
      case "s3:x-amz-acl":
        return headers.get(aclHeader);
      case "s3:x-amz-server-side-encryption":
      case "s3:x-amz-server-side-encryption-aws-kms-key-id":
      case "s3:x-amz-server-side-encryption-customer-algorithm":
        return encryption.get(name.slice(3));
    }
  }
}
