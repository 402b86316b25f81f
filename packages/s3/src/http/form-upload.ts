/** Turns the upload of a browser's form into a PutObject, and its response into that of a form. */
import type { AccessKey, KeyRing } from "../auth/caller.ts";
import { checkFormPolicy, type SizeRange } from "../auth/form-policy.ts";
import { hasSignedV2 } from "../auth/signature-v2.ts";
import { findKey, parseCredential, signatureAlgorithm, signatureMismatch, Signer, unsupportedSignature } from "../auth/signer.ts";
import { parseXmlBytes } from "../xml/xml-reader.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { bodyClaimsOf } from "./body-claims.ts";
import { type Form, readForm } from "./form-reader.ts";
import type { S3Response } from "./operation.ts";
import type { RequestBody } from "./request-body.ts";
import { checkKeyLength, type RequestHead, uriEncoded, uriEncodedPath } from "./request-head.ts";
import { headerValueOf, isUnset } from "./request-headers.ts";
import { S3Error } from "./s3-error.ts";
import { type ByteSource, tooLarge, VerifiedBody } from "./verified-body.ts";

export interface FormUpload {
  /** Null for a form without a signature. */
  readonly signed: { readonly accessKey: string; readonly key: AccessKey } | null;
  readonly key: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly body: RequestBody;
  responseFor(stored: S3Response): S3Response;
}

type Fields = ReadonlyMap<string, string>;

const signatureFields = ["policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"];
const standardFields = /^(cache-control|content-(disposition|encoding|language|md5|type)|expires)$/;

function required(fields: Fields, name: string): string {
  const value = fields.get(name) ?? "";
  if (value === "") throw new S3Error("InvalidArgument", `Bucket POST must contain a field named '${name}' before its file.`);
  return value;
}

async function signerOfV2(fields: Fields, keys: KeyRing): Promise<FormUpload["signed"]> {
  if (fields.has("x-amz-signature")) throw new S3Error("InvalidArgument", "A form has one signature, of version 2 or of version 4.");
  const accessKey = required(fields, "awsaccesskeyid");
  const key = await findKey(keys, accessKey, fields.get("x-amz-security-token"));
  const policy = Buffer.from(required(fields, "policy")).toString("latin1");
  if (!hasSignedV2(key, policy, required(fields, "signature"))) throw signatureMismatch();
  return { accessKey, key };
}

async function signerOf(fields: Fields, keys: KeyRing): Promise<FormUpload["signed"]> {
  if (fields.has("awsaccesskeyid") || fields.has("signature")) return signerOfV2(fields, keys);
  if (!signatureFields.some((name) => fields.has(name))) return null;
  if (required(fields, "x-amz-algorithm") !== signatureAlgorithm) throw unsupportedSignature();
  const credential = parseCredential(required(fields, "x-amz-credential"), required(fields, "x-amz-date"), "InvalidArgument");
  const key = await findKey(keys, credential.accessKey, fields.get("x-amz-security-token"));
  if (!new Signer(key, credential).hasSigned(required(fields, "policy"), required(fields, "x-amz-signature"))) throw signatureMismatch();
  return { accessKey: credential.accessKey, key };
}

function taggingHeaderOf(xml: string): string {
  const tags = parseXmlBytes(Buffer.from(xml), "Tagging").requiredChild("TagSet").children("Tag");
  return tags.map((tag) => `${uriEncoded(tag.requiredText("Key"))}=${uriEncoded(tag.requiredText("Value"))}`).join("&");
}

/**
 * Of the request's own headers only those count that describe the browser. No policy covers them.
 */
function headersOfForm(head: RequestHead, fields: Fields): Map<string, string> {
  const headers = new Map([...head.headers].filter(([name]) => ["host", "origin", "referer", "user-agent"].includes(name)));
  for (const [name, value] of fields) {
    if (name === "tagging") headers.set("x-amz-tagging", taggingHeaderOf(value));
    else if (name === "acl") headers.set("x-amz-acl", headerValueOf(name, value));
    else if (name === "x-amz-checksum-algorithm") headers.set("x-amz-sdk-checksum-algorithm", headerValueOf(name, value));
    else if (standardFields.test(name) || (name.startsWith("x-amz-") && !signatureFields.includes(name)))
      headers.set(name, headerValueOf(name, value));
  }
  for (const [name, value] of headers) if (isUnset(name, value)) headers.delete(name);
  // The length of the file is not known before its end.
  return headers.set("transfer-encoding", "chunked");
}

function fileWithin({ bytesMin, bytesMax }: SizeRange, form: Form, source: ByteSource): ByteSource {
  let sizeBytes = 0;
  return {
    hold: (heldBytes) => source.hold(heldBytes),
    async next() {
      const piece = await form.nextOfFile();
      sizeBytes += piece?.length ?? 0;
      if (sizeBytes > bytesMax) throw tooLarge(sizeBytes, bytesMax);
      if (piece !== null || sizeBytes >= bytesMin) return piece;
      throw new S3Error("EntityTooSmall", "Your proposed upload is smaller than the minimum allowed size.", {
        fields: { ProposedSize: sizeBytes, MinSizeAllowed: bytesMin },
      });
    },
  };
}

function formResponse(fields: Fields, location: string, stored: S3Response): S3Response {
  const [bucket, key, etag] = [required(fields, "bucket"), required(fields, "key"), stored.headers?.["etag"] ?? ""];
  const redirect = URL.parse(fields.get("success_action_redirect") ?? fields.get("redirect") ?? "");
  if (redirect !== null && /^https?:$/.test(redirect.protocol)) {
    const added = `bucket=${uriEncoded(bucket)}&key=${uriEncoded(key)}&etag=${uriEncoded(etag)}`;
    redirect.search = redirect.search === "" ? added : `${redirect.search}&${added}`;
    return { status: 303, headers: { ...stored.headers, location: redirect.href } };
  }
  const [status, headers] = [fields.get("success_action_status"), { ...stored.headers, location }];
  if (status !== "201") return { status: status === "200" ? 200 : 204, headers };
  return { ...xmlResponse("PostResponse", { Location: location, Bucket: bucket, Key: key, ETag: etag }, headers), status: 201 };
}

export async function readFormUpload(
  head: RequestHead,
  source: ByteSource,
  context: { readonly keys: KeyRing; readonly isSecure: boolean; nowMs(): number },
): Promise<FormUpload> {
  const form = await readForm(source, head.headers.get("content-type") ?? "");
  const { fields } = form;
  for (const part of [required(fields, "key"), form.fileName]) checkKeyLength(part);
  fields.set("key", required(fields, "key").split("${filename}").join(form.fileName));
  const key = required(fields, "key");
  checkKeyLength(key);
  if ((fields.get("bucket") ?? head.bucket) !== head.bucket) throw new S3Error("AccessDenied", "The form is for another bucket.");
  fields.set("bucket", head.bucket);
  const signed = await signerOf(fields, context.keys);
  const range =
    signed === null ? { bytesMin: 0, bytesMax: Infinity } : checkFormPolicy(required(fields, "policy"), fields, context.nowMs());
  const headers = headersOfForm(head, fields);
  const body = new VerifiedBody(fileWithin(range, form, source), bodyClaimsOf("PutObject", headers, null));
  const origin = `${context.isSecure ? "https" : "http"}://${head.headers.get("host") ?? ""}`;
  const location = origin + uriEncodedPath(`${head.path.replace(/\/$/, "")}/${key}`);
  return { signed, key, headers, body, responseFor: (stored) => formResponse(fields, location, stored) };
}
