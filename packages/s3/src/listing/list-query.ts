/** The parameters that all listings share, and the way in which their answers show keys. */
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import { bytesOfText, textOfBytes } from "./key-walk.ts";

export const pageCountMax = 1000;

/** Its strings have one character for each byte. */
export interface ListQuery {
  readonly prefix: string;
  readonly delimiter: string;
  /** 0 to 1,000. */
  readonly countMax: number;
  readonly encodingType: "url" | undefined;
  /** Empty for a parameter that is missing. */
  bytesOf(parameter: string): string;
  /** A key, or a part of one, for the answer. */
  shown(bytes: string): string;
}

export function invalidParameter(name: string, value: string, message: string): S3Error {
  return new S3Error("InvalidArgument", message, { fields: { ArgumentName: name, ArgumentValue: value } });
}

export function countIn({ query }: Pick<S3Request, "query">, name: string, fallback: number): number {
  const text = query.get(name) ?? "";
  if (text === "") return fallback;
  if (/^\d{1,10}$/.test(text) && Number(text) < 2 ** 31) return Number(text);
  throw invalidParameter(name, text, `${name} must be an integer from 0 to 2147483647.`);
}

/** Clients decode a plus as a space, or leave it. Both read `%20` and `%2B` alike. */
function urlEncoded(bytes: string): string {
  return bytes.replace(/[^\w./*-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
}

/** `countName` is the parameter that limits the page, such as `max-keys`. */
export function listQueryOf(request: Pick<S3Request, "query">, countName: string): ListQuery {
  const encodingType = request.query.get("encoding-type");
  if (encodingType !== undefined && encodingType !== "url")
    throw invalidParameter("encoding-type", encodingType, 'The only encoding type is "url".');
  const bytesOf = (parameter: string): string => bytesOfText(request.query.get(parameter) ?? "");
  return {
    prefix: bytesOf("prefix"),
    delimiter: bytesOf("delimiter"),
    countMax: Math.min(countIn(request, countName, pageCountMax), pageCountMax),
    encodingType,
    bytesOf,
    shown: encodingType === undefined ? textOfBytes : urlEncoded,
  };
}

/** The first `countMax` items, and whether there are more. A page of none has no successor. */
export async function takePage<Item>(all: AsyncIterable<Item>, countMax: number): Promise<{ items: Item[]; isTruncated: boolean }> {
  const items: Item[] = [];
  for await (const item of all) {
    if (items.length === countMax) return { items, isTruncated: countMax > 0 };
    items.push(item);
  }
  return { items, isTruncated: false };
}

export function ownerOf(uid: number): XmlContent {
  return { ID: String(uid), DisplayName: String(uid) };
}
