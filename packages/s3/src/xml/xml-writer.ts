/** Writes the XML of responses from plain objects. All text is escaped. */
import type { S3Response } from "../http/operation.ts";

export type XmlValue = string | number | boolean | Date | null | undefined | XmlContent | readonly XmlValue[];

/**
 * Elements in their order. A list repeats its element, and null or undefined leaves it out. A name
 * that starts with `@` is an attribute. The items of a list named `#` are merged in without a
 * wrapper.
 */
export interface XmlContent {
  readonly [name: string]: XmlValue;
}

export const xmlDeclaration = '<?xml version="1.0" encoding="UTF-8"?>\n';
const s3Namespace = "http://s3.amazonaws.com/doc/2006-03-01/";
const entities: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };
// oxlint-disable-next-line no-control-regex -- Parsers change or refuse these unless they are escaped.
const special = /[&<>"\u0000-\u001f\ufffe\uffff]/g;

function escaped(text: string): string {
  return text.replace(special, (character) => entities[character] ?? `&#x${character.charCodeAt(0).toString(16)};`);
}

function element(name: string, value: XmlValue): string {
  if (value === undefined || value === null) return "";
  if (typeof value === "string") return `<${name}>${escaped(value)}</${name}>`;
  if (typeof value !== "object") return `<${name}>${value}</${name}>`;
  if (value instanceof Date) return `<${name}>${value.toISOString()}</${name}>`;
  let [attributes, inner] = ["", ""];
  if (Array.isArray(value)) {
    for (const item of value as readonly XmlValue[]) inner += element(name, item);
    return inner;
  }
  for (const [childName, child] of Object.entries(value)) {
    if (!childName.startsWith("@")) inner += element(childName, child);
    else if (typeof child === "string") attributes += ` ${childName.slice(1)}="${escaped(child)}"`;
  }
  return name === "#" ? inner : `<${name}${attributes}>${inner}</${name}>`;
}

/** Clients expect `Error` without a namespace, and all other documents with that of S3. */
export function xmlDocument(root: string, content: XmlContent | string): string {
  if (typeof content === "string") return `${xmlDeclaration}<${root} xmlns="${s3Namespace}">${escaped(content)}</${root}>`;
  return xmlDeclaration + element(root, root === "Error" ? content : { "@xmlns": s3Namespace, ...content });
}

export function xmlResponse(root: string, content: XmlContent | string, headers: S3Response["headers"] = {}): S3Response {
  return { headers: { "content-type": "application/xml", ...headers }, body: xmlDocument(root, content) };
}
