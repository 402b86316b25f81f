/**
 * The lifecycle rules of a bucket, and when they let an object, a version or an upload expire.
 *
 * These rules delete data. So an element that is not understood is refused, and never skipped.
 */
import { S3Error } from "../http/s3-error.ts";
import { dayMs } from "../store/times.ts";
import type { XmlNode } from "../xml/xml-reader.ts";

interface Filter {
  readonly prefix: string;
  readonly tags: readonly (readonly [name: string, value: string])[];
  /** Neither end counts. */
  readonly aboveBytes: number;
  readonly belowBytes: number;
}

export interface LifecycleRule extends Filter {
  readonly id: string;
  /** For current objects. A rule has one of the two at most. */
  readonly days: number | null;
  readonly dateMs: number | null;
  readonly removesLoneMarkers: boolean;
  readonly noncurrentDays: number | null;
  /** So many of the newest noncurrent versions stay, whatever their age. */
  readonly keptCount: number;
  readonly uploadDays: number | null;
}

export interface Candidate {
  readonly key: string;
  readonly sizeBytes: number;
  readonly tags: ReadonlyMap<string, string>;
}

const rulesMax = 1_000;
const daysMax = 1_000_000;

const invalid = (message: string): S3Error => new S3Error("InvalidArgument", message);
const malformed = (message: string): S3Error => new S3Error("MalformedXML", message);

function countOf(node: XmlNode | undefined, name: string, max: number): number | null {
  const count = node?.integer(name) ?? null;
  if (count !== null && (count < 1 || count > max)) throw invalid(`${name} must be an integer from 1 to ${max}.`);
  return count;
}

function filterOf(rule: XmlNode): Filter {
  const outer = rule.child("Filter");
  const all = { prefix: rule.text("Prefix") ?? "", tags: [], aboveBytes: -1, belowBytes: Infinity };
  if ((outer === null) === (rule.child("Prefix") === null)) throw malformed("A rule needs either a Filter or a Prefix.");
  if (outer === null) return all;
  if (outer.elements.length > 1) throw malformed("A Filter has one element. Join several with And.");
  const node = (outer.child("And") ?? outer).only("Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan");
  // Such a filter would take every object.
  if ((outer.content + node.content).trim() !== "") throw malformed("A Filter holds elements such as Prefix, and no text.");
  const tags = node.children("Tag").map((tag) => [tag.only("Key", "Value").requiredText("Key"), tag.requiredText("Value")] as const);
  if (new Map(tags).size < tags.length) throw new S3Error("InvalidRequest", "Duplicate Tag Keys are not allowed.");
  const [above, below] = [node.integer("ObjectSizeGreaterThan"), node.integer("ObjectSizeLessThan")];
  if ((above ?? 0) < 0 || (below ?? Infinity) <= (above ?? 0)) throw invalid("The sizes of a Filter must be a range above zero.");
  return { prefix: node.text("Prefix") ?? "", tags, aboveBytes: above ?? all.aboveBytes, belowBytes: below ?? all.belowBytes };
}

function dateOf(text: string | null): number | null {
  if (text === null) return null;
  const [, day] = /^(\d{4}-\d\d-\d\d)(?:T00:00:00(?:\.0+)?(?:Z|\+00:00))?$/.exec(text.trim()) ?? [];
  const dateMs = Date.parse(day ?? "");
  if (Number.isNaN(dateMs) || new Date(dateMs).toISOString().slice(0, 10) !== day) throw invalid("'Date' must be at midnight GMT.");
  return dateMs;
}

function ruleOf(node: XmlNode): LifecycleRule {
  const actions = ["Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"];
  node.only("ID", "Status", "Prefix", "Filter", ...actions);
  if (!["Enabled", "Disabled"].includes(node.requiredText("Status"))) throw malformed("Status must be Enabled or Disabled.");
  if (actions.every((name) => node.child(name) === null)) throw new S3Error("InvalidRequest", "A rule needs at least one action.");
  const current = node.child("Expiration")?.only("Days", "Date", "ExpiredObjectDeleteMarker");
  const noncurrent = node.child("NoncurrentVersionExpiration")?.only("NoncurrentDays", "NewerNoncurrentVersions");
  const uploads = node.child("AbortIncompleteMultipartUpload")?.only("DaysAfterInitiation");
  noncurrent?.requiredChild("NoncurrentDays");
  uploads?.requiredChild("DaysAfterInitiation");
  const rule = {
    ...filterOf(node),
    id: node.text("ID") ?? "",
    days: countOf(current, "Days", daysMax),
    dateMs: dateOf(current?.text("Date") ?? null),
    removesLoneMarkers: current?.boolean("ExpiredObjectDeleteMarker") === true,
    noncurrentDays: countOf(noncurrent, "NoncurrentDays", daysMax),
    keptCount: countOf(noncurrent, "NewerNoncurrentVersions", 100) ?? 0,
    uploadDays: countOf(uploads, "DaysAfterInitiation", daysMax),
  };
  if (current?.elements.length === 0 || [rule.days !== null, rule.dateMs !== null, rule.removesLoneMarkers].filter(Boolean).length > 1)
    throw malformed("Expiration has one of Days, Date and ExpiredObjectDeleteMarker.");
  if (rule.id.length > 255) throw invalid("An ID has 255 characters at most.");
  if ((rule.uploadDays !== null || rule.removesLoneMarkers) && (rule.tags.length > 0 || rule.aboveBytes >= 0 || rule.belowBytes < Infinity))
    throw new S3Error("InvalidRequest", "A rule for uploads or delete markers cannot filter by tags or sizes.");
  return rule;
}

/** Checks all rules, and returns those that are enabled. */
export function parseLifecycle(root: XmlNode): LifecycleRule[] {
  const nodes = root.only("Rule").elements;
  if (nodes.length === 0 || nodes.length > rulesMax) throw malformed(`A lifecycle needs 1 to ${rulesMax} rules.`);
  const rules = nodes.map(ruleOf);
  const ids = rules.map(({ id }) => id).filter((id) => id !== "");
  if (new Set(ids).size < ids.length) throw invalid("Rule ID must be unique. Found same ID for more than one rule.");
  return rules.filter((_, at) => nodes[at]?.text("Status") === "Enabled");
}

/** As at AWS, a period ends at the next midnight in UTC. */
function endMsOf(sinceMs: number, days: number | null): number {
  return days === null ? Infinity : Math.ceil(sinceMs / dayMs + days) * dayMs;
}

function selects(rule: Filter, { key, sizeBytes, tags }: Candidate): boolean {
  const hasSize = sizeBytes > rule.aboveBytes && sizeBytes < rule.belowBytes;
  return key.startsWith(rule.prefix) && hasSize && rule.tags.every(([name, value]) => tags.get(name) === value);
}

/** The earliest end of a current object, or null. */
export function expiryOf(rules: readonly LifecycleRule[], object: Candidate, modifiedMs: number): { atMs: number; id: string } | null {
  let first = null;
  for (const rule of rules) {
    const atMs = rule.dateMs ?? endMsOf(modifiedMs, rule.days);
    if (atMs < (first?.atMs ?? Infinity) && selects(rule, object)) first = { atMs, id: rule.id };
  }
  return first;
}

export function isNoncurrentDue(
  rules: readonly LifecycleRule[],
  version: Candidate & { readonly replacedMs: number; readonly newerCount: number },
  nowMs: number,
): boolean {
  const { replacedMs, newerCount } = version;
  return rules.some((rule) => endMsOf(replacedMs, rule.noncurrentDays) <= nowMs && newerCount >= rule.keptCount && selects(rule, version));
}

/** For a delete marker that is the only version of its key. */
export function isLoneMarkerDue(rules: readonly LifecycleRule[], key: string, createdMs: number, nowMs: number): boolean {
  const marker = { key, sizeBytes: 0, tags: new Map<string, string>() };
  return rules.some((rule) => (rule.removesLoneMarkers || endMsOf(createdMs, rule.days) <= nowMs) && selects(rule, marker));
}

export function isUploadDue(rules: readonly LifecycleRule[], key: string, startedMs: number, nowMs: number): boolean {
  return rules.some((rule) => key.startsWith(rule.prefix) && endMsOf(startedMs, rule.uploadDays) <= nowMs);
}
