/** Requests and answers of STS, which shares the port with S3. It has one action. */
import type { S3Response } from "../http/operation.ts";
import { parseQuery } from "../http/request-head.ts";
import type { RequestHead } from "../http/request-head.ts";
import { S3Error } from "../http/s3-error.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import type { XmlContent } from "../xml/xml-writer.ts";

export interface KeyWish {
  readonly token: string;
  readonly rule: string;
  readonly sessionName: string;
  readonly durationSec: number;
}

export interface TokenService {
  /** Returns the content of the result. `client`: its address. */
  assume(wish: KeyWish, client: string): Promise<XmlContent>;
}

export const stsAction = "AssumeRoleWithWebIdentity";
export const stsBodyBytesMax: number = 32 * 1024;
const tokenCharsMax = 16_384;
const durationSecMin = 900;
const durationSecMax = 43_200;
const knownNames: ReadonlySet<string> = new Set(["Action", "Version", "RoleArn", "RoleSessionName", "WebIdentityToken", "DurationSeconds"]);

const invalid = (text: string): S3Error => new S3Error("ValidationError", text);

/** S3 itself has no POST without a bucket. */
export function isForSts({ level, method, query, headers }: RequestHead): boolean {
  if (level !== "service") return false;
  if (query.has("Action")) return method === "GET" || method === "POST";
  return method === "POST" && /^application\/x-www-form-urlencoded/i.test(headers.get("content-type") ?? "");
}

/** `form` has one character for each byte. */
export function parseKeyWish(query: ReadonlyMap<string, string>, form: string): KeyWish {
  const fields = parseQuery(form);
  for (const [name, value] of query) {
    if ((fields.get(name) ?? value) !== value) throw invalid("The URL and the body have different values for a parameter.");
    fields.set(name, value);
  }
  if (fields.get("Action") !== stsAction) throw new S3Error("InvalidAction", `Of STS, the gateway has only ${stsAction}.`);
  for (const [name, value] of fields) {
    if (knownNames.has(name) || value === "") continue;
    // The key would have more rights than the client believes.
    if (name.startsWith("Policy"))
      throw invalid("The gateway does not enforce session policies. Leave the policy out, and use a rule with fewer rights.");
    throw invalid(`The gateway takes only the parameters ${[...knownNames].join(", ")}.`);
  }
  const rule = /^(?:arn:[\w-]+:iam::\w*:role\/)?([\w.-]{1,64})$/.exec(fields.get("RoleArn") ?? "")?.[1];
  if (rule === undefined) throw invalid("RoleArn must be arn:aws:iam::000000000000:role/RULE. `cfs admin key rule list` shows the rules.");
  const sessionName = fields.get("RoleSessionName") || "none";
  if (!/^[\w+=,.@-]{1,64}$/.test(sessionName)) throw invalid("RoleSessionName has up to 64 letters, digits and _+=,.@-.");
  const durationSec = Number(fields.get("DurationSeconds") || 3_600);
  if (!Number.isInteger(durationSec) || durationSec < durationSecMin || durationSec > durationSecMax)
    throw invalid(`DurationSeconds must be from ${durationSecMin} to ${durationSecMax}.`);
  // SDKs send the file of a token as it is, with the end of its line.
  const token = (fields.get("WebIdentityToken") ?? "").trim();
  if (token.length > tokenCharsMax || !/^[\w-]+\.[\w-]+\.[\w-]+$/.test(token))
    throw new S3Error("InvalidIdentityToken", `WebIdentityToken must be a signed JWT of up to ${tokenCharsMax} characters.`);
  return { token, rule, sessionName, durationSec };
}

function stsDocument(root: string, content: XmlContent): S3Response {
  return xmlResponse(root, { "@xmlns": "https://sts.amazonaws.com/doc/2011-06-15/", ...content }, { "cache-control": "no-store" });
}

export function stsResponse(result: XmlContent, id: string): S3Response {
  return stsDocument(`${stsAction}Response`, { [`${stsAction}Result`]: result, ResponseMetadata: { RequestId: id } });
}

export function stsErrorResponse({ code, message, status }: S3Error, id: string): S3Response {
  const error = { Type: status < 500 ? "Sender" : "Receiver", Code: code, Message: message };
  return { ...stsDocument("ErrorResponse", { Error: error, RequestId: id }), status };
}
