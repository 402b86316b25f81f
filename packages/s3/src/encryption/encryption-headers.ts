/** What the headers of a request ask of server-side encryption. No error shows a key. */
import { hash } from "node:crypto";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";

export const encryptionHeader = "x-amz-server-side-encryption";
export const keyNameHeader = "x-amz-server-side-encryption-aws-kms-key-id";
export const contextHeader = "x-amz-server-side-encryption-context";
export const customerPrefix = "x-amz-server-side-encryption-customer-";
export const sourcePrefix = "x-amz-copy-source-server-side-encryption-customer-";
export const encryptionAlgorithm = "AES256";
export const kmsAlgorithm = "aws:kms";

export type KeyPrefix = typeof customerPrefix | typeof sourcePrefix;
export type Algorithm = typeof encryptionAlgorithm | typeof kmsAlgorithm;
type Head = Pick<S3Request, "headers" | "isSecure" | "sourceAddress">;

export type Wish =
  | { readonly kind: "drives" }
  | { readonly kind: "customer"; readonly key: Buffer }
  | { readonly kind: "named"; readonly name: string | null; readonly context: string };

const keyBytes = 32;
const contextLengthMax = 2048;

export function keyHeaders(prefix: KeyPrefix): string[] {
  return ["algorithm", "key", "key-md5"].map((end) => prefix + end);
}

function invalid(ArgumentName: string, problem: string): S3Error {
  return new S3Error("InvalidArgument", `${ArgumentName} ${problem}.`, { fields: { ArgumentName } });
}

/** It guards a client against its own mistake, so the word of a proxy is enough. */
function isPrivate({ headers, isSecure, sourceAddress }: Head): boolean {
  return isSecure || /^(127\.|::1$)/.test(sourceAddress) || /^https\b/i.test(headers.get("x-forwarded-proto") ?? "");
}

export function customerKeyOf(request: Head, prefix: KeyPrefix): Buffer | null {
  const [algorithm, text, md5] = keyHeaders(prefix).map((name) => request.headers.get(name));
  if ((algorithm ?? text ?? md5) === undefined) return null;
  if (!isPrivate(request))
    throw invalid(`${prefix}key`, "needs HTTPS. Give the gateway a certificate, or let its proxy send X-Forwarded-Proto: https");
  if (algorithm === undefined) throw invalid(`${prefix}algorithm`, `is missing. Set it to ${encryptionAlgorithm}`);
  if (algorithm !== encryptionAlgorithm)
    throw new S3Error("InvalidEncryptionAlgorithmError", `${prefix}algorithm must be ${encryptionAlgorithm}.`);
  const key = Buffer.from(text ?? "", "base64");
  if (key.length !== keyBytes || key.toString("base64") !== text) throw invalid(`${prefix}key`, `must be ${keyBytes} bytes in base64`);
  if (md5 !== hash("md5", key, "base64")) throw invalid(`${prefix}key-md5`, "must be the MD5 of the key in base64");
  return key;
}

export function algorithmOf(text: string): Algorithm {
  if (text === encryptionAlgorithm || text === kmsAlgorithm) return text;
  if (text === "aws:kms:dsse") throw new S3Error("NotImplemented", `The gateway does not encrypt in two layers. Ask for ${kmsAlgorithm}.`);
  throw new S3Error("InvalidArgument", `The encryption methods are ${encryptionAlgorithm} and ${kmsAlgorithm}.`);
}

function isContext(text: string): boolean {
  if (text.length > contextLengthMax || !/^[A-Za-z0-9+/]+=*$/.test(text)) return false;
  try {
    const pairs: unknown = JSON.parse(Buffer.from(text, "base64").toString());
    return (
      typeof pairs === "object" && pairs !== null && !Array.isArray(pairs) && Object.values(pairs).every((one) => typeof one === "string")
    );
  } catch {
    return false;
  }
}

/** Null if the request leaves it to the bucket. */
export function wishOf(request: Head): Wish | null {
  const { headers } = request;
  const [text, key] = [headers.get(encryptionHeader), customerKeyOf(request, customerPrefix)];
  const algorithm = text === undefined ? null : algorithmOf(text);
  if (key !== null && algorithm !== null) throw invalid(encryptionHeader, "does not go with a key of the client. Send one of the two");
  if (algorithm === kmsAlgorithm) {
    const context = headers.get(contextHeader) ?? "";
    if (context === "" || isContext(context)) return { kind: "named", name: headers.get(keyNameHeader) ?? null, context };
    throw invalid(contextHeader, `must be a JSON object of strings, in up to ${contextLengthMax} characters of base64`);
  }
  for (const name of [keyNameHeader, contextHeader])
    if (headers.has(name)) throw invalid(name, `needs ${encryptionHeader}: ${kmsAlgorithm}`);
  if (key !== null) return { kind: "customer", key };
  return algorithm === null ? null : { kind: "drives" };
}

/** Names the encryption of the object in the answer, in place of that of the drives. */
export function showEncryption({ headers, responseHeaders }: Pick<S3Request, "headers" | "responseHeaders">, keyName: string | null): void {
  if (keyName !== null) return void Object.assign(responseHeaders, { [encryptionHeader]: kmsAlgorithm, [keyNameHeader]: keyName });
  delete responseHeaders[encryptionHeader];
  responseHeaders[`${customerPrefix}algorithm`] = encryptionAlgorithm;
  const md5 = headers.get(`${customerPrefix}key-md5`);
  if (md5 !== undefined) responseHeaders[`${customerPrefix}key-md5`] = md5;
}
