/** The CORS rules of a bucket, and the headers with which they answer a browser. */
import { patternLengthMax, wildcard } from "../access/wildcard.ts";
import type { Matcher } from "../access/wildcard.ts";
import { S3Error } from "../http/s3-error.ts";
import { isHeaderName } from "../store/stored-object.ts";
import type { XmlNode } from "../xml/xml-reader.ts";

export interface CorsRule {
  readonly origins: readonly Matcher[];
  readonly hasAnyOrigin: boolean;
  readonly methods: readonly string[];
  /** In lower case. */
  readonly headers: readonly Matcher[];
  readonly exposed: readonly string[];
  readonly ageSecMax: number | null;
}

const rulesMax = 100;
const knownMethods = ["GET", "HEAD", "PUT", "POST", "DELETE"];

function patternOf(text: string): Matcher {
  if (text.length > patternLengthMax)
    throw new S3Error("InvalidRequest", `An origin or a header has ${patternLengthMax} characters at most.`);
  if (text.split("*").length > 2 || text.includes("?"))
    throw new S3Error("InvalidRequest", `"${text}" cannot have more than one wildcard, which is *.`);
  return wildcard(text);
}

function ruleOf(node: XmlNode): CorsRule {
  node.only("ID", "AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader", "MaxAgeSeconds");
  const texts = (name: string): string[] => node.children(name).map((child) => child.only().content.trim());
  const [origins, methods, exposed] = [texts("AllowedOrigin"), texts("AllowedMethod"), texts("ExposeHeader")];
  if (origins.length === 0 || methods.length === 0)
    throw new S3Error("MalformedXML", "A rule needs an AllowedOrigin and an AllowedMethod.");
  const method = methods.find((each) => !knownMethods.includes(each));
  if (method !== undefined) throw new S3Error("InvalidRequest", `Found unsupported HTTP method in CORS config: ${method}.`);
  const header = exposed.find((each) => !isHeaderName(each.toLowerCase()));
  if (header !== undefined) throw new S3Error("InvalidRequest", `ExposeHeader "${header}" is not the name of a header.`);
  const ageSecMax = node.integer("MaxAgeSeconds");
  if (ageSecMax !== null && ageSecMax < 0) throw new S3Error("InvalidRequest", "MaxAgeSeconds must not be negative.");
  const headers = texts("AllowedHeader").map((text) => patternOf(text.toLowerCase()));
  return { origins: origins.map(patternOf), hasAnyOrigin: origins.includes("*"), methods, headers, exposed, ageSecMax };
}

export function parseCors(root: XmlNode): CorsRule[] {
  const rules = root.only("CORSRule").elements;
  if (rules.length === 0 || rules.length > rulesMax) throw new S3Error("MalformedXML", `CORS needs 1 to ${rulesMax} rules.`);
  return rules.map(ruleOf);
}

/**
 * The headers of the first rule that allows all of it, or null. `askedHeaders` is the value of
 * Access-Control-Request-Headers.
 */
export function corsHeaders(rules: readonly CorsRule[], origin: string, method: string, askedHeaders = ""): Record<string, string> | null {
  const names = askedHeaders.toLowerCase().match(/[^,\s]+/g) ?? [];
  const rule = rules.find(
    ({ origins, methods, headers }) =>
      methods.includes(method) && origins.some((has) => has(origin)) && names.every((name) => headers.some((has) => has(name))),
  );
  if (rule === undefined) return null;
  return {
    "access-control-allow-origin": rule.hasAnyOrigin ? "*" : origin,
    "access-control-allow-methods": rule.methods.join(", "),
    ...(!rule.hasAnyOrigin && { "access-control-allow-credentials": "true" }),
    ...(names.length > 0 && { "access-control-allow-headers": names.join(", ") }),
    ...(rule.exposed.length > 0 && { "access-control-expose-headers": rule.exposed.join(", ") }),
    ...(rule.ageSecMax !== null && { "access-control-max-age": String(rule.ageSecMax) }),
  };
}
