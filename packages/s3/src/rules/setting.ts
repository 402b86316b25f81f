/**
 * One setting of a bucket: the document that a client has sent, and who that was.
 *
 * Invariant: a setting acts with the rights of the user who has stored it. So a policy or a
 * lifecycle rule never does more than that user could.
 * Format of the attribute: {"text": the document, "by": {"uid", "gid", "groups"}}
 */
import { RecentMap } from "@cfs/core";
import type { Caller } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import type { Bucket } from "../store/store.ts";
import { damaged, readSetting, writeSetting } from "../store/xattrs.ts";
import { parseXmlBytes } from "../xml/xml-reader.ts";
import type { XmlNode } from "../xml/xml-reader.ts";

export interface Stored<Value> {
  readonly value: Value;
  readonly text: string;
  readonly author: Caller;
}

/** An attribute holds 64 KiB, and JSON adds to the text. */
export const settingBytesMax: number = 48 << 10;

const isId = (value: unknown): value is number => Number.isInteger(value) && (value as number) >= 0 && (value as number) < 2 ** 32;

export class Setting<Value extends object | string> {
  readonly name: string;
  /** Throws an S3Error. */
  readonly parse: (text: string) => Value;
  readonly #parsed: RecentMap<string, Value> = new RecentMap(256);

  constructor(name: string, parse: (text: string) => Value) {
    this.name = name;
    this.parse = parse;
  }

  static ofXml<Value extends object | string>(name: string, root: string, parse: (root: XmlNode) => Value): Setting<Value> {
    return new Setting(name, (text) => parse(parseXmlBytes(Buffer.from(text), root)));
  }

  async read(bucket: Bucket): Promise<Stored<Value> | null> {
    return this.decode(await readSetting(bucket, this.name));
  }

  /** A damaged setting is an error, because to skip it could drop a Deny or a lock. */
  decode(json: unknown): Stored<Value> | null {
    if (json === null) return null;
    const { text, by } = json as { text?: unknown; by?: Partial<Caller> | null };
    const { uid, gid, groups } = by ?? {};
    if (typeof text !== "string" || !isId(uid) || !isId(gid) || !Array.isArray(groups) || !groups.every(isId)) throw damaged(this.name);
    let value = this.#parsed.get(text);
    try {
      if (value === undefined) this.#parsed.set(text, (value = this.parse(text)));
    } catch (reason) {
      throw reason instanceof S3Error ? damaged(this.name) : reason;
    }
    return { value, text, author: { uid, gid, groups, pid: 0 } };
  }

  encode(text: string, { uid, gid, groups }: Caller): unknown {
    return { text, by: { uid, gid, groups: groups ?? [] } };
  }

  /** Null removes it. The caller has checked the text and the permission. */
  write(bucket: Bucket, text: string | null): Promise<void> {
    return writeSetting(bucket, this.name, text === null ? null : this.encode(text, bucket.caller));
  }
}
