/**
 * Which leases this mount has given back. That tells which answers of the server are too old, and
 * of which files the kernel may know an old size. What happened to a slot counts for each of its
 * inodes.
 */
import { isSlotKey, slotOfKey } from "@cfs/core";
import type { LeaseKey } from "@cfs/core";

const inodesMax = 16_384;

interface Past {
  /** The last release, by `releaseCount`. */
  releasedAt: number;
  /** Another mount has waited for it. */
  wasWanted: boolean;
  /** That mount has left nothing of it to this one. */
  wasTaken: boolean;
}

export class LeaseHistory {
  readonly #slots: Map<LeaseKey, Past> = new Map();
  /** The oldest comes first. The slot of each is in `#slots`. */
  readonly #inodes: Map<LeaseKey, Past> = new Map();
  releaseCount = 0;
  /** No answer counts that was asked for before this `releaseCount`. */
  #voidAt = 0;

  /** Another mount wants the key for itself. */
  taken(key: LeaseKey): void {
    const past = this.#touch(key);
    past.wasWanted = past.wasTaken = true;
  }

  /** Another mount may read the key from now on. */
  shared(key: LeaseKey, isWanted: boolean): void {
    this.#touch(key).wasWanted ||= isWanted;
  }

  released(key: LeaseKey): void {
    this.#touch(key).releasedAt = ++this.releaseCount;
  }

  voidAnswers(): void {
    this.#voidAt = ++this.releaseCount;
  }

  /** Whether a lease on the slot or in it was given back, also in part. */
  has(slot: number): boolean {
    return this.#slots.has(slot);
  }

  wasWanted(ino: LeaseKey): boolean {
    return this.#inodes.get(ino)?.wasWanted === true;
  }

  wasTaken(key: LeaseKey): boolean {
    const ofSlot = this.#slots.get(slotOfKey(key));
    return ofSlot !== undefined && (ofSlot.wasTaken || this.#inodes.get(key)?.wasTaken === true);
  }

  isUnbrokenSince(key: LeaseKey, releaseCount: number): boolean {
    const ofSlot = this.#slots.get(slotOfKey(key));
    const releasedAt = ofSlot === undefined ? 0 : Math.max(ofSlot.releasedAt, this.#inodes.get(key)?.releasedAt ?? 0);
    return Math.max(this.#voidAt, releasedAt) <= releaseCount;
  }

  #touch(key: LeaseKey): Past {
    const all = isSlotKey(key) ? this.#slots : this.#inodes;
    let past = all.get(key);
    if (past !== undefined && isSlotKey(key)) return past;
    if (!isSlotKey(key)) this.#touch(slotOfKey(key));
    if (past === undefined) past = { releasedAt: 0, wasWanted: false, wasTaken: false };
    else all.delete(key);
    all.set(key, past);
    if (this.#inodes.size > inodesMax) this.#forgetOldest();
    return past;
  }

  #forgetOldest(): void {
    for (const [key, { releasedAt, wasTaken }] of this.#inodes) {
      if (this.#inodes.size <= inodesMax / 2) return;
      this.#voidAt = Math.max(this.#voidAt, releasedAt);
      if (wasTaken) this.#touch(slotOfKey(key)).wasTaken = true;
      this.#inodes.delete(key);
    }
  }
}
