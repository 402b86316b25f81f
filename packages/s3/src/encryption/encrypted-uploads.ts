/**
 * Multipart uploads with a key. Each part is encrypted by itself, so the completion still shares
 * their extents, and writes only the trailer.
 */
import { hash } from "node:crypto";
import { combinedCrc } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { StoredPart } from "../multipart/parts.ts";
import type { UploadEncryption, UploadRecord } from "../multipart/upload-record.ts";
import { rangeSumAlgorithm, startRangeSum } from "../store/file-sums.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import type { Encrypted, StoredObject } from "../store/stored-object.ts";
import { contentBytes, encodeTrailer, openManifest, sealManifest } from "./encrypted-file.ts";
import type { Envelope, ObjectKey } from "./encrypted-file.ts";
import { customerKeyOf, customerPrefix, encryptionHeader, keyNameHeader, showEncryption, wishOf } from "./encryption-headers.ts";
import { notOfCustomer } from "./object-keys.ts";

const judgedHeaders = [encryptionHeader, keyNameHeader, `${customerPrefix}algorithm`];

export function uploadEncryptionOf({ envelope, manifestKey }: ObjectKey, { headers }: S3Request): UploadEncryption {
  const asked = [...headers].filter(([name]) => judgedHeaders.includes(name));
  return { envelope, asked, manifestKey: envelope.keyId === null ? manifestKey.toString("hex") : null };
}

/** Some clients repeat the headers of the start. They must not ask for anything else. */
function mustAskTheSame(request: S3Request, envelope: Envelope | undefined): void {
  const [wish, keyName] = [wishOf(request), envelope?.keyName ?? null];
  if (wish?.kind === "customer" && envelope === undefined) throw notOfCustomer();
  if (wish?.kind === "named" ? keyName === null || (wish.name ?? keyName) !== keyName : wish?.kind === "drives" && envelope !== undefined)
    throw new S3Error("InvalidRequest", "The upload began with another encryption. Only CreateMultipartUpload can choose it.");
}

/** The key for a further part, which the answer then names. */
export async function keyOfUpload({ store }: Bucket, request: S3Request, { encryption }: UploadRecord): Promise<ObjectKey | null> {
  mustAskTheSame(request, encryption?.envelope);
  if (encryption === undefined) return null;
  const key = await store.keys.open(request, customerPrefix, encryption.envelope);
  showEncryption(request, key.envelope.keyName);
  return key;
}

/** Opens the manifests of the parts, and joins them into that of the object. */
export class PartManifests {
  readonly #bucket: Bucket;
  readonly #key: Pick<ObjectKey, "envelope" | "manifestKey">;
  readonly #salts: WeakMap<StoredObject, string> = new WeakMap();

  private constructor(bucket: Bucket, key: Pick<ObjectKey, "envelope" | "manifestKey">) {
    this.#bucket = bucket;
    this.#key = key;
  }

  /** Null for a plain upload, and for a listing that lacks the key of the client. */
  static async of(bucket: Bucket, request: S3Request, upload: UploadRecord): Promise<PartManifests | null> {
    const { encryption } = upload;
    if (encryption === undefined || encryption.manifestKey === null || customerKeyOf(request, customerPrefix) !== null) {
      const key = await keyOfUpload(bucket, request, upload);
      return key && new PartManifests(bucket, key);
    }
    if (request.operation === "ListParts") return null;
    mustAskTheSame(request, encryption.envelope);
    showEncryption(request, null);
    return new PartManifests(bucket, { envelope: encryption.envelope, manifestKey: Buffer.from(encryption.manifestKey, "hex") });
  }

  /** The part with its checksum. */
  open({ number, object }: StoredPart): StoredObject {
    const manifest = openManifest(this.#key.manifestKey, number, object.encrypted?.manifest ?? "");
    const part = manifest?.parts[0];
    if (manifest === null || part?.sizeBytes !== object.sizeBytes)
      throw new S3Error("InvalidPart", `Part ${number} is damaged. Upload it again.`);
    const opened = { ...object, checksum: manifest.checksum };
    this.#salts.set(opened, part.salt);
    return opened;
  }

  /** Writes the trailer to where these parts, which come from `open`, will end. */
  async placeTrailer(file: StagedFile, chosen: readonly StoredObject[], checksum: Checksum | null): Promise<Encrypted> {
    const { envelope, manifestKey } = this.#key;
    const parts = chosen.map((part) => ({
      sizeBytes: part.sizeBytes,
      salt: this.#salts.get(part) as string,
      checksum: checksum && (part.checksum?.value ?? null),
    }));
    const manifest = { isMultipart: true, checksum, parts };
    const trailer = encodeTrailer({ envelope, manifest: sealManifest(manifestKey, 0, manifest, this.#bucket.store.keys.random) });
    const sums = chosen.map(({ attributes, encrypted }) => ({ value: (encrypted as Encrypted).sum, sizeBytes: attributes.sizeBytes }));
    await file.placeBytes(
      trailer,
      sums.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    );
    const own = startRangeSum();
    own.update(trailer);
    return {
      sizeBytes: contentBytes(manifest),
      keyName: envelope.keyName,
      sum: combinedCrc(rangeSumAlgorithm, [...sums, { value: own.digest().toString("base64"), sizeBytes: trailer.length }]),
      trailerHash: hash("sha256", trailer, "base64"),
    };
  }
}
