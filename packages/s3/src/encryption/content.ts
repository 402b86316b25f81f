/**
 * An open object as its client sees it: decrypted, if it is encrypted.
 *
 * Invariant: the record, which only root can write, has the hash of the trailer. So a user of a
 * mount cannot have the gateway decrypt the bytes of another object.
 */
import { hash } from "node:crypto";
import type { ReadResult } from "@cfs/vfs";
import type { S3Request } from "../http/operation.ts";
import type { OpenObject } from "../store/open-object.ts";
import { changedMeanwhile } from "../store/read-pieces.ts";
import type { Store } from "../store/store.ts";
import type { Encrypted, Part, StoredObject } from "../store/stored-object.ts";
import { readParts } from "../store/stored-parts.ts";
import { decryptRange, looksEncrypted, readTrailer } from "./chunks.ts";
import type { EncryptedFile } from "./chunks.ts";
import { contentBytes, decodeTrailer, openManifest } from "./encrypted-file.ts";
import type { Manifest, ObjectKey } from "./encrypted-file.ts";
import { customerKeyOf, customerPrefix, showEncryption } from "./encryption-headers.ts";
import type { KeyPrefix } from "./encryption-headers.ts";
import { notOfCustomer } from "./object-keys.ts";

export interface Content {
  readonly object: StoredObject;
  /** Empty for an object that was not uploaded in parts. */
  parts(): Promise<readonly Part[]>;
  /** The range lies inside the object. Release each piece. */
  pieces(offsetBytes: number, lengthBytes: number): AsyncIterable<ReadResult>;
}

const cachedPartsMin = 8;

async function unlock(
  { keys }: Store,
  file: EncryptedFile,
  { trailerHash = "" }: Encrypted,
  [request, prefix]: readonly [S3Request, KeyPrefix],
): Promise<{ readonly key: ObjectKey; readonly manifest: Manifest }> {
  const known = keys.trailers.get(trailerHash);
  if (known !== undefined) return { key: await keys.open(request, prefix, known.envelope), manifest: known.manifest };
  const bytes = await readTrailer(file);
  const trailer = bytes !== null && hash("sha256", bytes, "base64") === trailerHash ? decodeTrailer(bytes) : null;
  if (trailer === null) throw file.damage();
  const key = await keys.open(request, prefix, trailer.envelope);
  const manifest = openManifest(key.manifestKey, 0, trailer.manifest);
  if (manifest === null) throw file.damage();
  if (manifest.parts.length >= cachedPartsMin) keys.trailers.set(trailerHash, { envelope: key.envelope, manifest });
  return { key, manifest };
}

/** Unless `prefix` is that of the source of a copy, the answer names the encryption. */
export async function contentOf(store: Store, request: S3Request, open: OpenObject, prefix: KeyPrefix = customerPrefix): Promise<Content> {
  const { object } = open;
  const pieces: Content["pieces"] = (offsetBytes, lengthBytes) => open.pieces(offsetBytes, lengthBytes);
  const file = { sizeBytes: object.attributes.sizeBytes, pieces, damage: () => store.keys.damage() };
  if (object.encrypted === null) {
    // A mount may replace all of it. Anything less would reach the client as noise with status 200.
    if (object.wasEncrypted && (await looksEncrypted(file))) throw file.damage();
    // Clients send their key for folder markers too, which have no bytes to encrypt.
    if (customerKeyOf(request, prefix) !== null && open.handle !== null) throw notOfCustomer();
    return { object, pieces, parts: () => readParts(request.caller.vfs, object) };
  }
  if (object.isInDoubt) throw changedMeanwhile();
  const { key, manifest } = await unlock(store, file, object.encrypted, [request, prefix]);
  if (contentBytes(manifest) !== object.sizeBytes) throw file.damage();
  if (prefix === customerPrefix) showEncryption(request, key.envelope.keyName);
  const parts = manifest.isMultipart ? manifest.parts : [];
  return {
    object: { ...object, checksum: manifest.checksum, partCount: parts.length },
    parts: () => Promise.resolve(parts),
    async *pieces(offsetBytes, lengthBytes) {
      for await (const bytes of decryptRange(file, key, manifest, { offsetBytes, lengthBytes })) {
        store.keys.counts.decryptedBytes += bytes.length;
        yield { lengthBytes: bytes.length, parts: [bytes], release: () => undefined };
      }
    },
  };
}
