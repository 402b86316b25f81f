/**
 * Brings the bytes of one file under a key: by an upload, or by a copy inside the bucket.
 *
 * Invariant: the token is recorded before any request that can make the object.
 */
import { CfsError, inParallel, pause } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { ByteRange } from "@cfs/object-store";
import type { ObjectVersion, Upload, UploadInParts } from "../bucket.ts";
import type { Errand } from "./errand.ts";
import { readAtOnce, readFrozen, unfrozenBytesMax, withFrozen } from "./frozen-file.ts";

export type Transferred =
  | { readonly etag: string }
  /** The condition on the key did not hold. */
  | "refused"
  /** The object to copy has been replaced or deleted. */
  | "sourceLost"
  /** A program has changed the file meanwhile. */
  | "changed";

/** Of S3. */
const partsMax = 10_000;
const partBytesMin = 8 << 20;
const copiedBytesMin = 64 << 20;
const partsAtOnce = 8;
/** Of one part, because a failure gives up all the others. */
const attemptsMax = 5;

function resultOf(etag: string | null): Transferred {
  return etag === null ? "refused" : { etag };
}

function rangesOf(sizeBytes: number, bytesMin: number): ByteRange[] {
  const stepBytes = Math.max(bytesMin, Math.ceil(sizeBytes / partsMax));
  return Array.from({ length: Math.ceil(sizeBytes / stepBytes) }, (_, at) => ({
    offsetBytes: at * stepBytes,
    lengthBytes: Math.min(stepBytes, sizeBytes - at * stepBytes),
  }));
}

export class Transfer {
  readonly #errand: Errand;
  readonly #ino: InodeNumber;
  readonly #upload: Upload;

  constructor(errand: Errand, ino: InodeNumber, upload: Upload) {
    this.#errand = errand;
    this.#ino = ino;
    this.#upload = upload;
  }

  #record(uploadId: string): Promise<boolean> {
    const { key, token } = this.#upload;
    return this.#errand.take({ kind: "begin", ino: this.#ino, key, token, uploadId });
  }

  async upload(sizeBytes: number): Promise<Transferred> {
    const errand = this.#errand;
    if (sizeBytes > unfrozenBytesMax)
      return (await withFrozen(errand, this.#ino, (...frozen) => this.#uploadFrozen(...frozen))) ?? "changed";
    return this.#put(sizeBytes, async () => {
      const bytes = errand.marked(this.#ino) && (await readAtOnce(errand, this.#ino, 0, unfrozenBytesMax + 1));
      return bytes !== null && bytes.length <= unfrozenBytesMax ? bytes : null;
    });
  }

  async #put(sizeBytes: number, read: () => Promise<Uint8Array | null>): Promise<Transferred> {
    if (!(await this.#record(""))) return "changed";
    return this.#errand.parts.budget.run(sizeBytes, async () => {
      const bytes = await read();
      return bytes === null ? "changed" : resultOf(await this.#errand.writes.put(this.#upload, bytes));
    });
  }

  #uploadFrozen(copy: InodeNumber, sizeBytes: number): Promise<Transferred> {
    const errand = this.#errand;
    if (sizeBytes <= partBytesMin) return this.#put(sizeBytes, () => readFrozen(errand, copy, 0, sizeBytes));
    return this.#inParts(rangesOf(sizeBytes, partBytesMin), undefined, (upload, number, { offsetBytes, lengthBytes }) =>
      errand.parts.budget.run(lengthBytes, async () => {
        const bytes = await readFrozen(errand, copy, offsetBytes, lengthBytes);
        return errand.writes.putPart(upload, number, bytes);
      }),
    );
  }

  /** A copy in parts, because many stores ignore the conditions of a plain one. */
  copy(source: ObjectVersion): Promise<Transferred> {
    return this.#inParts(rangesOf(source.sizeBytes, copiedBytesMin), source, (upload, number, range) =>
      this.#errand.writes.copyPart(upload, number, source, range),
    );
  }

  async #inParts(
    ranges: readonly ByteRange[],
    source: ObjectVersion | undefined,
    send: (upload: UploadInParts, number: number, range: ByteRange) => Promise<string | null>,
  ): Promise<Transferred> {
    const errand = this.#errand;
    const upload = await errand.writes.begin(this.#upload, source);
    if (upload === null) return "sourceLost";
    const giveUp = (result: Transferred): Promise<Transferred> => errand.writes.abort(upload).then(() => result);
    if (!(await this.#record(upload.uploadId))) return giveUp("changed");
    const etags: string[] = [];
    let isLost = false;
    await inParallel(ranges.entries(), partsAtOnce, async ([at, range]) => {
      const etag = isLost ? null : await this.#insist(() => send(upload, at + 1, range));
      if (etag === null) isLost = true;
      else etags[at] = etag;
    });
    // A store may ignore the condition on the source.
    if (isLost || (source !== undefined && (await errand.bucket.head(source.key))?.etag !== source.etag)) return giveUp("sourceLost");
    const etag = await errand.writes.complete(upload, etags);
    return etag === null ? giveUp("refused") : { etag };
  }

  async #insist<Result>(request: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await request();
      } catch (reason) {
        const { node } = this.#errand.parts;
        if (attempt === attemptsMax || node.isClosed || !(reason instanceof CfsError) || reason.code !== "UNREACHABLE") throw reason;
        await pause(node.parts.clock, 100 * 2 ** attempt);
      }
    }
  }
}
