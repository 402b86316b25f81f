/**
 * The names in a keytab, from which the gateway learns its realm. It never looks at the keys.
 *
 *     file:  | 0x0502 | (| length 4 | entry |)* |     a negative length is a hole
 *     entry: | count 2 | realm | count names | … |    each text is | length 2 | bytes |
 *
 * Numbers are big-endian. Source: "Keytab file format" in the manual of MIT Kerberos.
 */
const version = 0x0502;

/** The realm of the first key of `cifs/…`. Null if there is none, or if the bytes are no keytab. */
export function realmOfKeytab(bytes: Uint8Array): string | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length < 2 || view.getUint16(0) !== version) return null;
  const textAt = (at: number, end: number): Uint8Array =>
    bytes.subarray(at + 2, at + 2 > end ? 0 : Math.min(end, at + 2 + view.getUint16(at)));
  const decoder = new TextDecoder();
  for (let at = 2; at + 4 <= bytes.length;) {
    const lengthBytes = view.getInt32(at);
    const end = at + 4 + Math.abs(lengthBytes);
    if (end > bytes.length) return null;
    const realm = textAt(at + 6, end);
    if (lengthBytes > 0 && decoder.decode(textAt(at + 8 + realm.length, end)) === "cifs") return decoder.decode(realm);
    at = end;
  }
  return null;
}
