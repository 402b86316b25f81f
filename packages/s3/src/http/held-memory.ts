/** Counts the small bodies that are in memory. One sender cannot take the share of the others. */
import { heldBytesMax, senderHeldBytesMax } from "./limits.ts";
import { S3Error } from "./s3-error.ts";

/** An access key. All requests without a signature are the one sender null. */
export type Sender = string | null;

export class HeldMemory {
  #heldBytes = 0;
  /** Only senders that hold something. */
  readonly #bytesBySender: Map<Sender, number> = new Map();

  hold(sender: Sender, sizeBytes: number): void {
    const ownBytes = (this.#bytesBySender.get(sender) ?? 0) + sizeBytes;
    if (ownBytes > senderHeldBytesMax || this.#heldBytes + sizeBytes > heldBytesMax)
      throw new S3Error("SlowDown", "Too many large requests are in progress. Try again.");
    this.#heldBytes += sizeBytes;
    this.#bytesBySender.set(sender, ownBytes);
  }

  release(sender: Sender, sizeBytes: number): void {
    const ownBytes = (this.#bytesBySender.get(sender) ?? 0) - sizeBytes;
    this.#heldBytes -= sizeBytes;
    if (ownBytes > 0) this.#bytesBySender.set(sender, ownBytes);
    else this.#bytesBySender.delete(sender);
  }
}
