/**
 * The policy of a form upload: signed JSON that says which fields a browser may send.
 *
 * Invariant: every field meets its conditions, and every field has a condition. So the holder of a
 * form can add nothing to what it allows.
 */
import { documentText } from "../http/document-text.ts";
import { S3Error } from "../http/s3-error.ts";

export interface SizeRange {
  readonly bytesMin: number;
  readonly bytesMax: number;
}

function invalid(problem: string, cause?: unknown): S3Error {
  return new S3Error("InvalidPolicyDocument", `Invalid Policy: ${problem}.`, { cause });
}

function denied(problem: string): S3Error {
  return new S3Error("AccessDenied", `Invalid according to Policy: ${problem}`);
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function conditionsOf(encoded: string, nowMs: number): (readonly unknown[])[] {
  let policy: unknown;
  try {
    policy = JSON.parse(documentText(Buffer.from(encoded, "base64")) ?? "");
  } catch (cause) {
    throw invalid("it is not JSON in base64", cause);
  }
  const { expiration, conditions } = isRecord(policy) ? policy : {};
  const endMs = typeof expiration === "string" && /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(expiration) ? Date.parse(expiration) : Number.NaN;
  if (Number.isNaN(endMs)) throw invalid('it needs an "expiration" such as 2030-01-31T12:00:00Z');
  if (!Array.isArray(conditions)) throw invalid('it needs a list of "conditions"');
  if (nowMs > endMs) throw denied("Policy expired.");
  return conditions.map((condition: unknown) => {
    if (Array.isArray(condition) && condition.length === 3) return condition as unknown[];
    const [entry, ...others] = isRecord(condition) ? Object.entries(condition) : [];
    if (entry === undefined || others.length > 0) throw invalid("a condition is a list of three values or an object with one");
    return ["eq", `$${entry[0]}`, entry[1]];
  });
}

function sizeIn(value: unknown): number {
  if ((typeof value === "number" || typeof value === "string") && /^\d{1,19}$/.test(String(value))) return Number(value);
  throw invalid("content-length-range needs two numbers of bytes");
}

/** The names of `fields` are in lower case, and `bucket` is among them. */
export function checkFormPolicy(encoded: string, fields: ReadonlyMap<string, string>, nowMs: number): SizeRange {
  const covered = new Set(["policy", "x-amz-signature", "awsaccesskeyid", "signature"]);
  let [bytesMin, bytesMax] = [0, Infinity];
  for (const [first, subject, expected] of conditionsOf(encoded, nowMs)) {
    const test = typeof first === "string" ? first.toLowerCase() : "";
    if (test === "content-length-range") {
      [bytesMin, bytesMax] = [Math.max(bytesMin, sizeIn(subject)), Math.min(bytesMax, sizeIn(expected))];
      continue;
    }
    if (test !== "eq" && test !== "starts-with") throw invalid("a condition is eq, starts-with or content-length-range");
    if (typeof subject !== "string" || !subject.startsWith("$") || typeof expected !== "string")
      throw invalid("a condition compares a $field with a text");
    const name = subject.slice(1).toLowerCase();
    const value = fields.get(name) ?? "";
    // Browsers take the last of several types, so each must fit.
    const values = name === "content-type" ? value.split(",").map((type) => type.trim()) : [value];
    if (test === "eq" ? value !== expected : !values.every((each) => each.startsWith(expected)))
      throw denied(`Policy Condition failed: ${JSON.stringify([test, subject, expected])}`);
    covered.add(name);
  }
  const extra = [...fields.keys()].filter((name) => !covered.has(name) && !name.startsWith("x-ignore-"));
  if (extra.length > 0) throw denied(`Extra input fields: ${extra.join(", ")}`);
  return { bytesMin, bytesMax };
}
