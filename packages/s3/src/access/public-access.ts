/**
 * The block of public access of a bucket. Two of its switches refuse new grants to everybody, and
 * two void the grants that exist. None of them changes the permissions of the files.
 */
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { ownBucket, settingTextOf } from "../rules/setting-operations.ts";
import { Setting } from "../rules/setting.ts";
import type { Bucket, Store } from "../store/store.ts";
import { parseXmlBytes } from "../xml/xml-reader.ts";
import { xmlDocument, xmlResponse } from "../xml/xml-writer.ts";

const root = "PublicAccessBlockConfiguration";
const switches = ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"] as const;
type Switch = (typeof switches)[number];

/**
 * Stored in place of a deleted block. Tools wait until a deleted block is missing, while programs
 * of release 0.2.0 expect four switches that are off on a bucket that never had one.
 */
const deleted = "deleted";

function parseBlock(text: string): Switch[] {
  const node = parseXmlBytes(Buffer.from(text), root).only(...switches);
  return switches.filter((name) => node.boolean(name) === true);
}

const blockSetting = new Setting("public-access", (text): Switch[] | typeof deleted => (text === deleted ? deleted : parseBlock(text)));

export async function isBlocking(bucket: Bucket, name: Switch): Promise<boolean> {
  const value = (await blockSetting.read(bucket))?.value ?? deleted;
  return value !== deleted && value.includes(name);
}

export async function mustNotBlock(bucket: Bucket, name: Switch, what: string): Promise<void> {
  if (!(await isBlocking(bucket, name))) return;
  const cure = "The owner can turn that off with PutPublicAccessBlock.";
  throw new S3Error("AccessDenied", `Access Denied. ${what} is public, and the bucket has ${name}. ${cure}`);
}

export function publicAccessOperations(store: Store): Operation[] {
  const get = async (request: S3Request): Promise<S3Response> => {
    const value = (await blockSetting.read(await ownBucket(store, request)))?.value ?? [];
    if (value === deleted)
      throw new S3Error("NoSuchPublicAccessBlockConfiguration", "The public access block configuration was not found.");
    return xmlResponse(root, Object.fromEntries(switches.map((name) => [name, value.includes(name)])));
  };
  const put = async (request: S3Request): Promise<S3Response> => {
    const bucket = await ownBucket(store, request);
    const text = await settingTextOf(request);
    parseBlock(text);
    await blockSetting.write(bucket, text);
    return {};
  };
  const remove = async (request: S3Request): Promise<S3Response> => {
    await blockSetting.write(await ownBucket(store, request), deleted);
    return { status: 204 };
  };
  return [
    { name: "GetPublicAccessBlock", handle: get },
    { name: "PutPublicAccessBlock", handle: put },
    { name: "DeletePublicAccessBlock", handle: remove },
  ];
}

/** The document that turns one more switch on, for PutPublicAccessBlock. */
export async function blockWith(bucket: Bucket, added: Switch): Promise<string> {
  const states = switches.map(async (name) => [name, name === added || (await isBlocking(bucket, name))] as const);
  return xmlDocument(root, Object.fromEntries(await Promise.all(states)));
}
