/**
 * Brings the bytes of one file under a key: by an upload, or by a copy inside the bucket.
 *
 * Invariant: the token is recorded before any request that can make the object.
 */
import { CfsError, inParallel, pause } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { ByteRange } from "@cfs/object-store";
import type { Heritage, ObjectVersion, Upload, UploadInParts } from "../bucket.ts";
import type { Errand } from "./errand.ts";
import { readAtOnce, readFrozen, unfrozenBytesMax, withFrozen } from "./frozen-file.ts";

export type Transferred =
  | { readonly etag: string }
  /** The condition on the key did not hold. */
  | "refused"
  /** The object to copy has been replaced or deleted. */
  | "sourceLost"
  /** A program has changed the file meanwhile, or has it open to write. */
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
  readonly #heritage: Heritage;

  constructor(errand: Errand, ino: InodeNumber, upload: Upload, heritage: Heritage) {
    this.#heritage = heritage;
    this.#errand = errand;
    this.#ino = ino;
    this.#upload = upload;
  }

  #record(uploadId: string): Promise<boolean> {
    const { key, token } = this.#upload;
    return this.#errand.take({ kind: "begin", ino: this.#ino, key, token, uploadId });
  }

  /** `firstBytes` is null for a copy. */
  async #described(firstBytes: Uint8Array | null): Promise<Upload> {
    return { ...this.#upload, attributes: await this.#errand.writes.attributesFor(this.#upload, this.#heritage, firstBytes) };
  }

  async upload(sizeBytes: number, mayBeOpen: boolean): Promise<Transferred> {
    const [errand, ino] = [this.#errand, this.#ino];
    if (sizeBytes > unfrozenBytesMax)
      return (await withFrozen(errand, ino, mayBeOpen, (...frozen) => this.#uploadFrozen(...frozen))) ?? "changed";
    const read = async (): Promise<Buffer | null> => errand.marked(ino) && readAtOnce(errand, ino, 0, unfrozenBytesMax + 1);
    return this.#put(sizeBytes, async () => {
      const bytes = (await errand.parts.writers.whileWhole(errand, ino, mayBeOpen, read)) ?? null;
      // An empty file has another place in the order.
      return bytes !== null && bytes.length <= unfrozenBytesMax && (bytes.length > 0 || sizeBytes === 0) ? bytes : null;
    });
  }

  #put(sizeBytes: number, read: () => Promise<Uint8Array | null>): Promise<Transferred> {
    return this.#errand.parts.budget.run(sizeBytes, async () => {
      const bytes = await read();
      if (bytes === null) return "changed";
      const upload = await this.#described(bytes);
      return (await this.#record("")) ? resultOf(await this.#errand.writes.put(upload, bytes)) : "changed";
    });
  }

  async #uploadFrozen(copy: InodeNumber, sizeBytes: number): Promise<Transferred> {
    const errand = this.#errand;
    if (sizeBytes === 0) return "changed";
    if (sizeBytes <= partBytesMin) return this.#put(sizeBytes, () => readFrozen(errand, copy, 0, sizeBytes));
    const described = await this.#described(await readFrozen(errand, copy, 0, 2));
    return this.#inParts(described, rangesOf(sizeBytes, partBytesMin), undefined, (upload, number, { offsetBytes, lengthBytes }) =>
      errand.parts.budget.run(lengthBytes, async () => {
        const bytes = await readFrozen(errand, copy, offsetBytes, lengthBytes);
        return errand.writes.putPart(upload, number, bytes);
      }),
    );
  }

  /** A copy in parts, because many stores ignore the conditions of a plain one. */
  async copy(source: ObjectVersion): Promise<Transferred> {
    return this.#inParts(await this.#described(null), rangesOf(source.sizeBytes, copiedBytesMin), source, (upload, number, range) =>
      this.#errand.writes.copyPart(upload, number, source, range),
    );
  }

  async #inParts(
    described: Upload,
    ranges: readonly ByteRange[],
    source: ObjectVersion | undefined,
    send: (upload: UploadInParts, number: number, range: ByteRange) => Promise<string | null>,
  ): Promise<Transferred> {
    const errand = this.#errand;
    const upload = await errand.writes.begin(described);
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
