/**
 * Reads the XML of requests. A library parses it; this file sets limits and refuses document types,
 * so there are no entities but the five of XML itself. Every failure is an S3Error.
 */
import { parseXml, XmlDocumentType, XmlElement, XmlText } from "@rgrove/parse-xml";
import { documentText } from "../http/document-text.ts";
import { xmlDepthMax, xmlTagsMax } from "../http/limits.ts";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";

function malformed(problem: string, cause?: unknown): S3Error {
  return new S3Error("MalformedXML", `The XML is not valid: ${problem}.`, { cause });
}

/** An element. Names are without the prefix of their namespace. */
export class XmlNode {
  readonly name: string;
  /** Its own text as sent, with all white space. */
  readonly content: string;
  readonly elements: readonly XmlNode[];
  readonly attributes: Readonly<Record<string, string>>;

  constructor(parsed: XmlElement, depth: number) {
    if (depth > xmlDepthMax) throw malformed(`it has more than ${xmlDepthMax} levels`);
    this.name = parsed.name.slice(parsed.name.indexOf(":") + 1);
    this.attributes = parsed.attributes;
    this.content = parsed.children.map((child) => (child instanceof XmlText ? child.text : "")).join("");
    this.elements = parsed.children.filter((child) => child instanceof XmlElement).map((child) => new XmlNode(child, depth + 1));
  }

  children(name: string): XmlNode[] {
    return this.elements.filter((child) => child.name === name);
  }

  /** An element that may occur once. */
  child(name: string): XmlNode | null {
    const found = this.children(name);
    if (found.length > 1) throw malformed(`${this.name} has more than one ${name}`);
    return found[0] ?? null;
  }

  requiredChild(name: string): XmlNode {
    const found = this.child(name);
    if (found === null) throw malformed(`${this.name} has no ${name}`);
    return found;
  }

  text(name: string): string | null {
    return this.child(name) === null ? null : this.requiredText(name);
  }

  requiredText(name: string): string {
    const found = this.requiredChild(name);
    if (found.elements.length > 0) throw malformed(`${name} holds elements instead of text`);
    return found.content;
  }

  /** It may be negative. */
  integer(name: string): number | null {
    const text = this.text(name)?.trim();
    if (text === undefined) return null;
    if (!/^-?\d{1,15}$/.test(text)) throw malformed(`${name} is not an integer`);
    return Number(text);
  }

  boolean(name: string): boolean | null {
    const text = this.text(name)?.trim().toLowerCase();
    if (text === undefined) return null;
    if (text !== "true" && text !== "false") throw malformed(`${name} is neither true nor false`);
    return text === "true";
  }

  /** Refuses all other children, so that no setting is ignored. */
  only(...names: readonly string[]): this {
    const other = this.elements.find((child) => !names.includes(child.name));
    if (other !== undefined) throw new S3Error("NotImplemented", `The gateway does not implement ${other.name} in ${this.name}.`);
    return this;
  }
}

function tagCountOf(bytes: Buffer): number {
  let count = 0;
  for (let at = bytes.indexOf(0x3c); at >= 0; at = bytes.indexOf(0x3c, at + 1)) count++;
  return count;
}

export function parseXmlBytes(bytes: Buffer, root: string): XmlNode {
  const text = documentText(bytes);
  if (text === null) throw malformed("it is not UTF-8");
  if (tagCountOf(bytes) > xmlTagsMax) throw malformed(`it has more than ${xmlTagsMax} tags`);
  // oxlint-disable-next-line no-control-regex -- Clients put keys with these into DeleteObjects.
  if (/[\u0000-\u0008\v\f\u000e-\u001f]/.test(text))
    throw malformed("it has a control character. If that is part of a key, delete that object by itself");
  let document;
  try {
    document = parseXml(text, { preserveDocumentType: true });
  } catch (reason) {
    // The library recurses, so very deep nesting ends here too.
    throw malformed(reason instanceof Error ? (reason.message.split("\n")[0] ?? "").slice(0, 200) : "it cannot be parsed", reason);
  }
  if (document.children.some((child) => child instanceof XmlDocumentType)) throw malformed("document types and entities are not allowed");
  const node = document.root === null ? null : new XmlNode(document.root, 1);
  if (node?.name !== root) throw malformed(`its root must be ${root}`);
  return node;
}

/** Reads and verifies the body. */
export async function readXml(request: Pick<S3Request, "body">, root: string): Promise<XmlNode> {
  return parseXmlBytes(await request.body.bytes(), root);
}
