/**
 * Arguments and results under RPCSEC_GSS (RFC 2203, section 5.3.2). <…> has its length in front.
 *
 * krb5:  | body |
 * krb5i: | < sequence 4, body > | < signature of that > |
 * krb5p: | < sequence 4 and body, encrypted > |
 */
import { GssError } from "@cfs/native";
import type { GssContext } from "@cfs/native";
import type { RecordMemory } from "../rpc/record-format.ts";
import { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import type { Attachment } from "../rpc/xdr-format.ts";
import type { Flavor } from "./flavors.ts";

export interface Protection {
  readonly context: GssContext;
  readonly flavor: Flavor;
  readonly sequence: number;
  readonly pool: RecordMemory;
}

const signatureBytesMax = 400;

export function wordOf(value: number): Uint8Array[] {
  return new XdrWriter().u32(value).views();
}

function attachmentOf(parts: readonly Uint8Array[], release: () => void = () => undefined): Attachment {
  return { parts, release, lengthBytes: parts.reduce((sum, { length }) => sum + length, 0) };
}

/** Throws GssError or XdrError. */
export async function openBody({ context, flavor, sequence }: Protection, message: XdrReader): Promise<XdrReader> {
  if (flavor === "krb5") return message;
  const bytes = message.bytes();
  if (flavor === "krb5i") await context.verify(bytes, message.bytes(signatureBytesMax));
  const body = new XdrReader(flavor === "krb5i" ? bytes : await context.decrypt(bytes));
  if (body.u32() !== sequence) throw new GssError("changed", "the body belongs to another call");
  return body;
}

/** Appends what `body` has behind the mark, and takes over its attachments. */
export async function sealBody(
  { context, flavor, sequence, pool }: Protection,
  out: XdrWriter,
  body: XdrWriter,
  mark = 0,
): Promise<XdrWriter> {
  if (flavor === "krb5") return out.append(attachmentOf(body.views(mark), () => body.rewind(0)));
  const parts = [...wordOf(sequence), ...body.views(mark)];
  // File data may be a view of a cache, which a write can change after the signature was made.
  const signed = flavor === "krb5i" ? [Buffer.concat(parts)] : null;
  const sealing = signed === null ? context.encrypt(parts, pool) : context.sign(signed);
  body.rewind(0);
  if (signed !== null) out.attach(attachmentOf(signed));
  const sealed = await sealing;
  return out.attach(attachmentOf([sealed], () => pool.give(sealed)));
}
