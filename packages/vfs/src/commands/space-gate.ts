/**
 * NO_SPACE early: a write must find room for its bytes behind everything that is on its way, or the server would have to
 * reject it later, or take it from the reserve.
 *
 * When room seems short, the caller waits until everything sent is durable (then the server's number is fresh, and nothing is
 * counted twice); if that is not enough, the server is asked. Only then the write fails, unless fallocate has set space aside for its range.
 * Before that it waits, as long as the servers have garbage to free.
 */
import type { InodeNumber } from "@cfs/core";
import { needsNone } from "../backlog/durability.ts";
import type { Durability } from "../backlog/durability.ts";
import { mustWait } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Remote } from "../ports/remote.ts";

/** What one operation has learnt so far; a new one for each. */
export interface SpaceQuestion {
  isFresh: boolean;
  /** Bytes of the range that were set aside; null before the server was asked. */
  promisedBytes: number | null;
  /** How often it has waited for garbage to be freed. */
  waitCount?: number;
  /** For quotas: how many bytes of a range were not allocated. */
  unallocated?: { readonly offsetBytes: number; readonly lengthBytes: number; readonly bytes: number };
}

/** About five minutes, in which others have taken all that was freed. */
const waitsMax = 1_200;
/** Free space is reported in whole blocks. */
const blockBytes = 4096;

export function newQuestion(): SpaceQuestion {
  return { isFresh: false, promisedBytes: null };
}

/** What is written. */
export interface WrittenRange {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export class SpaceGate {
  readonly #remote: Remote;
  readonly #durability: Durability;

  constructor(parts: { readonly remote: Remote; readonly durability: Durability }) {
    this.#remote = parts.remote;
    this.#durability = parts.durability;
  }

  /** Inside a step, before its first change. `range`: where bytes of a file go that may have space already. */
  check(needBytes: number, question: SpaceQuestion, range: WrittenRange | null = null): void {
    if (needBytes - (question.promisedBytes ?? 0) <= Math.max(0, this.#durability.spaceLeftBytes)) return;
    if (question.isFresh && this.#durability.isSpaceSettled) {
      if (range === null || question.promisedBytes !== null) {
        if ((question.waitCount ?? 0) >= waitsMax) throw quickError("NO_SPACE", `no free space for ${needBytes} bytes`);
        mustWait(() => this.#awaitSpace(needBytes - (question.promisedBytes ?? 0), question), true);
      }
      mustWait(async () => {
        question.promisedBytes = await this.#remote.promisedBytes(range.ino, range.offsetBytes, range.lengthBytes);
      });
    }
    mustWait(async () => {
      await this.#refresh(needBytes);
      question.isFresh = true;
    });
  }

  async #awaitSpace(needBytes: number, question: SpaceQuestion): Promise<void> {
    const wantedBytes = Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(needBytes / blockBytes) * blockBytes);
    do {
      const mayCome = (await this.#remote.awaitSpace?.(wantedBytes)) ?? false;
      question.waitCount = mayCome ? (question.waitCount ?? 0) + 1 : waitsMax;
      if (mayCome) await this.#refresh(needBytes);
    } while (question.waitCount < waitsMax && needBytes > this.#durability.spaceLeftBytes);
  }

  async #refresh(needBytes: number): Promise<void> {
    if (!this.#durability.isAllDurable) await this.#durability.whenDurable(needsNone);
    if (needBytes <= this.#durability.spaceLeftBytes) return;
    const statistics = await this.#remote.statistics();
    if (this.#durability.isSpaceSettled) this.#durability.setAvailable(statistics.blocksAvailable * statistics.blockSizeBytes);
  }
}
