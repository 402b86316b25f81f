/** Reads a body once, and checks it against all that the client said about it. */
import { createHash } from "node:crypto";
import { assert } from "@cfs/core";
import { ThreadedMd5 } from "@cfs/native";
import type { Awaitable } from "@cfs/vfs";
import type { BodyClaims } from "./body-claims.ts";
import { type ChecksumAlgorithm, parseChecksum, startChecksum } from "./checksums.ts";
import { bodyBytesMax, xmlBytesMax } from "./limits.ts";
import type { PouredBody, RequestBody } from "./request-body.ts";
import { S3Error } from "./s3-error.ts";

export interface ByteSource {
  /** Null at the end. It fails if the bytes break off. */
  next(): Awaitable<Buffer | null>;
  /** Nothing uses these bytes of `next` any more. */
  free?(bytes: Buffer): void;
  /** Counts bytes that stay in memory until the request ends. It fails if there are too many. */
  hold(sizeBytes: number): void;
}

export function tooLarge(sizeBytes: number, bytesMax: number): S3Error {
  return new S3Error("EntityTooLarge", "Your proposed upload exceeds the maximum allowed size.", {
    fields: { ProposedSize: sizeBytes, MaxSizeAllowed: bytesMax },
  });
}

function wrongLength(): S3Error {
  return new S3Error("IncompleteBody", "The body does not have the number of bytes that its headers announced.");
}

export class VerifiedBody implements RequestBody {
  readonly sizeBytes: number | null;
  readonly algorithm: ChecksumAlgorithm | null;
  readonly #source: ByteSource;
  readonly #claims: BodyClaims;
  #isRead = false;

  constructor(source: ByteSource, claims: BodyClaims) {
    if (claims.sizeBytes !== null && claims.sizeBytes > bodyBytesMax) throw tooLarge(claims.sizeBytes, bodyBytesMax);
    this.sizeBytes = claims.sizeBytes;
    this.algorithm = claims.algorithm;
    this.#source = source;
    this.#claims = claims;
  }

  async pour(sink: (bytes: Buffer) => Awaitable<void>, wanted: ChecksumAlgorithm | null = null): Promise<PouredBody> {
    assert(!this.#isRead, "a body is read once");
    this.#isRead = true;
    const claims = this.#claims;
    const algorithm = claims.algorithm ?? wanted;
    const running = algorithm === null ? null : startChecksum(algorithm);
    const md5Hash = new ThreadedMd5();
    const sha256Hash = claims.sha256 === null ? null : createHash("sha256");
    let [sizeBytes, md5] = [0, ""];
    try {
      for (let bytes = await this.#source.next(); bytes !== null; bytes = await this.#source.next()) {
        for (const piece of claims.decoder?.push(bytes) ?? [bytes]) {
          sizeBytes += piece.length;
          if (sizeBytes > (claims.sizeBytes ?? Infinity)) throw wrongLength();
          if (sizeBytes > bodyBytesMax) throw tooLarge(sizeBytes, bodyBytesMax);
          sha256Hash?.update(piece);
          running?.update(piece);
          await md5Hash.update(piece);
          await sink(piece);
        }
        this.#source.free?.(bytes);
      }
    } finally {
      md5 = await md5Hash.finish();
    }
    const trailing = claims.decoder?.end() ?? null;
    if (sizeBytes !== (claims.sizeBytes ?? sizeBytes)) throw wrongLength();
    if (sha256Hash !== null && sha256Hash.digest("hex") !== claims.sha256)
      throw new S3Error("XAmzContentSHA256Mismatch", "The provided 'x-amz-content-sha256' header does not match what was computed.");
    if (md5 !== (claims.md5 ?? md5)) throw new S3Error("BadDigest", "The Content-MD5 you specified did not match what we received.");
    if (algorithm === null || running === null) return { sizeBytes, md5, checksum: null };
    const value = running.digest().toString("base64");
    if (value !== (trailing === null ? (claims.checksum ?? value) : parseChecksum(algorithm, trailing).value))
      throw new S3Error("BadDigest", `The ${algorithm} you specified did not match the calculated checksum.`);
    return { sizeBytes, md5, checksum: { algorithm, value } };
  }

  async bytes(bytesMax: number = xmlBytesMax): Promise<Buffer> {
    const tooLong = (): S3Error => new S3Error("MaxMessageLengthExceeded", `The body of this request has ${bytesMax} bytes at most.`);
    if ((this.sizeBytes ?? 0) > bytesMax) throw tooLong();
    // One growing buffer, because a list of tiny pieces would take far more memory than it counts.
    let [whole, sizeBytes] = [Buffer.alloc(0), 0];
    await this.pour((piece) => {
      if (sizeBytes + piece.length > bytesMax) throw tooLong();
      if (sizeBytes + piece.length > whole.length) {
        const grownBytes = Math.min(2 * (sizeBytes + piece.length), this.sizeBytes ?? bytesMax);
        this.#source.hold(grownBytes - whole.length);
        whole = Buffer.concat([whole], grownBytes);
      }
      sizeBytes += piece.copy(whole, sizeBytes);
    });
    return whole.subarray(0, sizeBytes);
  }
}
