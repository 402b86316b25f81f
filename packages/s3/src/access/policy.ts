/**
 * The policy of a bucket: its JSON, and what it says about one request.
 *
 * Invariants: a Deny wins over each Allow. What the parser does not understand is an error, because
 * an ignored word could be the one that denies.
 */
import { malformedPolicy, membersOf, parseConditions, textsOf } from "./policy-conditions.ts";
import type { Condition, Facts } from "./policy-conditions.ts";
import { wildcard } from "./wildcard.ts";

export const policyBytesMax = 20_480;

const objectActions = [
  "GetObject GetObjectVersion PutObject DeleteObject DeleteObjectVersion GetObjectAttributes GetObjectVersionAttributes",
  "GetObjectAcl GetObjectVersionAcl PutObjectAcl PutObjectVersionAcl AbortMultipartUpload ListMultipartUploadParts",
  "GetObjectTagging GetObjectVersionTagging PutObjectTagging PutObjectVersionTagging DeleteObjectTagging DeleteObjectVersionTagging",
  "GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold BypassGovernanceRetention",
];
const bucketActions = [
  "ListBucket ListBucketVersions ListBucketMultipartUploads GetBucketLocation DeleteBucket GetBucketTagging PutBucketTagging",
  "GetEncryptionConfiguration GetBucketRequestPayment GetBucketPublicAccessBlock PutBucketPublicAccessBlock",
  "GetBucketOwnershipControls PutBucketOwnershipControls PutEncryptionConfiguration",
  "GetBucketAcl PutBucketAcl GetBucketCORS PutBucketCORS GetBucketVersioning PutBucketVersioning GetBucketNotification",
  "PutBucketNotification GetLifecycleConfiguration PutLifecycleConfiguration GetBucketObjectLockConfiguration",
  "PutBucketObjectLockConfiguration GetBucketPolicy PutBucketPolicy DeleteBucketPolicy GetBucketPolicyStatus",
  "PutBucketRequestPayment GetBucketWebsite DeleteBucketWebsite GetReplicationConfiguration PutReplicationConfiguration",
  "GetBucketLogging PutBucketLogging GetAccelerateConfiguration PutAccelerateConfiguration GetAnalyticsConfiguration",
  "GetIntelligentTieringConfiguration GetInventoryConfiguration GetMetricsConfiguration",
];
/** All that a policy can name. */
export const knownActions: readonly string[] = [...objectActions, ...bucketActions]
  .flatMap((line) => line.split(" "))
  .map((name) => `s3:${name}`);

export interface Question {
  /** Null for a request without a signature. */
  readonly uid: number | null;
  readonly action: string;
  /** Null for the bucket itself. */
  readonly key: string | null;
  readonly facts: Facts;
}

interface Statement {
  readonly isDeny: boolean;
  readonly hasUser: (uid: number | null) => boolean;
  readonly actions: ReadonlySet<string>;
  readonly hasKey: (key: string | null) => boolean;
  readonly conditions: readonly Condition[];
}

export interface Policy {
  readonly statements: readonly Statement[];
}

function refuseOthers(members: ReadonlyMap<string, unknown>, known: readonly string[]): void {
  const other = [...members.keys()].find((name) => !known.includes(name));
  if (other !== undefined) throw malformedPolicy(`This gateway does not know the field ${other}.`);
}

/** The value of `Name` or of `NotName`, and whether it is the second. */
function either(members: ReadonlyMap<string, unknown>, name: string): [value: unknown, isNegated: boolean] {
  const isNegated = members.has(`Not${name}`);
  if (members.has(name) === isNegated) throw malformedPolicy(`A statement needs either ${name} or Not${name}.`);
  return [members.get(isNegated ? `Not${name}` : name), isNegated];
}

function usersOf([value, isNegated]: [unknown, boolean]): Statement["hasUser"] {
  const members = value === "*" ? new Map([["AWS", "*"]]) : membersOf(value, "Principal");
  refuseOthers(members, ["AWS"]);
  const users = textsOf(members.get("AWS"), "Principal").map((text) => {
    const [, uid] = /^(\d{1,12})$/.exec(text) ?? /^arn:aws:iam::(\d{1,12}):root$/.exec(text) ?? [];
    if (uid === undefined && text !== "*") throw malformedPolicy(`Invalid principal "${text}". Use "*" or the number of a user.`);
    return uid === undefined ? "*" : Number(uid);
  });
  return (uid) => users.some((user) => user === "*" || user === uid) !== isNegated;
}

function actionsOf([value, isNegated]: [unknown, boolean]): Set<string> {
  const named = textsOf(value, "Action").flatMap((pattern) => {
    const matches = wildcard(pattern.toLowerCase());
    const found = knownActions.filter((action) => matches(action.toLowerCase()));
    if (found.length === 0) throw malformedPolicy(`Policy has invalid action ${pattern}.`);
    return found;
  });
  return new Set(knownActions.filter((action) => named.includes(action) !== isNegated));
}

/** `bucket` null takes any name. */
function keysOf([value, isNegated]: [unknown, boolean], bucket: string | null): Statement["hasKey"] {
  const resources = textsOf(value, "Resource").map((text): Statement["hasKey"] => {
    const [, name, star, pattern] = /^arn:aws:s3:::([^/*?]+)(?:(\*)|\/(.*))?$/s.exec(text) ?? [];
    if (name === undefined || (bucket !== null && name !== bucket))
      throw malformedPolicy(`Policy has invalid resource ${text}. Use arn:aws:s3:::BUCKET or arn:aws:s3:::BUCKET/PATTERN.`);
    if (pattern === undefined) return (key) => key === null || star !== undefined;
    const matches = wildcard(pattern);
    return (key) => key !== null && matches(key);
  });
  return (key) => resources.some((has) => has(key)) !== isNegated;
}

function statementOf(value: unknown, bucket: string | null): Statement {
  const members = membersOf(value, "Statement");
  refuseOthers(members, ["Sid", "Effect", "Condition", ...["Principal", "Action", "Resource"].flatMap((name) => [name, `Not${name}`])]);
  const effect = members.get("Effect");
  if (effect !== "Allow" && effect !== "Deny") throw malformedPolicy("Effect must be Allow or Deny.");
  if (effect === "Allow" && members.has("NotPrincipal")) throw malformedPolicy("NotPrincipal needs the effect Deny.");
  return {
    isDeny: effect === "Deny",
    hasUser: usersOf(either(members, "Principal")),
    actions: actionsOf(either(members, "Action")),
    hasKey: keysOf(either(members, "Resource"), bucket),
    conditions: members.has("Condition") ? parseConditions(members.get("Condition")) : [],
  };
}

/** JSON.parse keeps only the last of two equal names, and the first could be a Deny. */
function refuseRepeatedNames(json: string): void {
  const open: Set<string>[] = [];
  for (const [token, text, colon] of json.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g)) {
    if (token === "{") open.push(new Set());
    else if (token === "}") open.pop();
    else if (text !== undefined && colon !== undefined) {
      const name = JSON.parse(text) as string;
      if (open.at(-1)?.has(name) === true) throw malformedPolicy(`The field ${name} appears twice.`);
      open.at(-1)?.add(name);
    }
  }
}

/**
 * Throws MalformedPolicy. A stored policy is read with `bucket` null, so it still holds after its
 * directory was renamed.
 */
export function parsePolicy(json: string, bucket: string | null): Policy {
  if (Buffer.byteLength(json) > policyBytesMax) throw malformedPolicy(`A policy has ${policyBytesMax} bytes at most.`);
  let document: unknown;
  try {
    document = JSON.parse(json);
  } catch (reason) {
    throw malformedPolicy(`The policy is not valid JSON: ${(reason as SyntaxError).message.toWellFormed()}.`);
  }
  refuseRepeatedNames(json);
  const members = membersOf(document, "A policy");
  refuseOthers(members, ["Version", "Id", "Statement"]);
  const version = members.get("Version") ?? "2008-10-17";
  if (version !== "2012-10-17" && version !== "2008-10-17") throw malformedPolicy("Version must be 2012-10-17.");
  const statements: unknown[] = [members.get("Statement")].flat();
  if (statements.length === 0) throw malformedPolicy("The policy has no statement.");
  return { statements: statements.map((statement) => statementOf(statement, bucket)) };
}

/** Null if no statement applies. */
export function judge({ statements }: Policy, { uid, action, key, facts }: Question): "allow" | "deny" | null {
  let verdict: "allow" | null = null;
  for (const { isDeny, hasUser, actions, hasKey, conditions } of statements) {
    if (!actions.has(action) || !hasUser(uid) || !hasKey(key) || !conditions.every(({ holds }) => holds(facts))) continue;
    if (isDeny) return "deny";
    verdict = "allow";
  }
  return verdict;
}

/** It may allow something without a signature, and from almost anywhere. */
export function isPublic({ statements }: Policy): boolean {
  return statements.some(
    ({ isDeny, hasUser, conditions }) => !isDeny && hasUser(null) && !conditions.some(({ isConfining }) => isConfining),
  );
}
