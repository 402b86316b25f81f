/** Makes backed files local: it fetches all that they lack, and then changes their mark. */
import { CfsError, formatBytes, inParallel, RecentMap, shownName, unless, waitAtMost } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { hasWriteBack, isBacked, lacksBytes, shardOf, writtenBytesMax } from "@cfs/namespace";
import { largeWarmsAtOnce, warmStepsOf } from "../fetcher.ts";
import type { Fetcher } from "../fetcher.ts";
import { changeOriginIn } from "../origin-node.ts";
import type { Marked, OriginNode } from "../origin-node.ts";

/** A call of a mount ends after so long, and the mount asks again. */
const patienceMs = 2_000;
/** An eviction that was under way can take bytes once more. */
const attemptsMax = 4;
/** So long the mount has to open the file, before a release could undo the claim. */
const keptMs = 5_000;

export class Claims {
  readonly #node: OriginNode;
  readonly #fetcher: Fetcher;
  readonly #running = new Map<InodeNumber, Promise<void>>();
  readonly #endedMs = new RecentMap<InodeNumber, number>(65_536);

  constructor(node: OriginNode, fetcher: Fetcher) {
    this.#node = node;
    this.#fetcher = fetcher;
  }

  isRecent(ino: InodeNumber): boolean {
    return this.#running.has(ino) || this.#node.parts.clock.monotonicMs() < (this.#endedMs.get(ino) ?? -Infinity) + keptMs;
  }

  /** See `Remote.lookAtOrigin`. */
  async ask(ino: InodeNumber): Promise<0 | null> {
    let answer: 0 | null = null;
    await waitAtMost(
      this.#node.parts.clock,
      patienceMs,
      this.claim(ino).then(() => (answer = 0)),
    );
    return answer;
  }

  /** Fails with STALE_HANDLE if the bucket has lost bytes that the file lacks. */
  claim(ino: InodeNumber): Promise<void> {
    const node = this.#node;
    let claiming = this.#running.get(ino);
    if (claiming !== undefined) return claiming;
    node.pinned.add(ino);
    claiming = this.#claim(ino).finally(() => {
      node.pinned.delete(ino);
      this.#running.delete(ino);
      this.#endedMs.set(ino, node.parts.clock.monotonicMs());
    });
    this.#running.set(ino, claiming);
    node.own(claiming);
    return claiming;
  }

  #backed(ino: InodeNumber): Marked | null {
    const found = this.#node.marked(ino);
    return found?.inode.kind === "file" && hasWriteBack(found.inode) && isBacked(found.inode) ? found : null;
  }

  async #claim(ino: InodeNumber): Promise<void> {
    for (let attempt = 1, found = this.#backed(ino); found !== null; attempt++, found = this.#backed(ino)) {
      if (attempt > attemptsMax) throw new CfsError("IO", `the drives do not keep the bytes of ${shownName(found.mark.key)}`);
      if (lacksBytes(found.inode)) await this.#fetch(found);
      const change = { kind: "step", id: found.mark.id, step: { kind: "claim", ino } } as const;
      const claim = (): Promise<boolean> =>
        this.#node.underLeases(
          [ino],
          async (_open, shards) => (await unless(["BUSY"], () => changeOriginIn(shards, shardOf(ino, shards.count), change))) !== null,
        );
      if (await claim()) return;
    }
  }

  async #fetch({ inode: { ino, sizeBytes, allocatedBytes }, mark }: Marked): Promise<void> {
    const { capacity, cost, work } = this.#node.parts.engine;
    const what = `${shownName(mark.key)} must be fetched whole before it changes, and has ${formatBytes(sizeBytes)}`;
    if (sizeBytes > writtenBytesMax) throw new CfsError("FILE_TOO_LARGE", what);
    const awaitSpace = async (needBytes: number): Promise<void> => {
      const costBytes = Math.ceil(needBytes * cost.writeFactor);
      while (capacity.availableBytes < costBytes)
        if (this.#node.isClosed || !(await work.admission.awaitSpace(costBytes)))
          throw new CfsError("NO_SPACE", what, { details: { next: "free some space" } });
    };
    await awaitSpace(sizeBytes - allocatedBytes);
    try {
      await inParallel(warmStepsOf([{ ino, sizeBytes }]), largeWarmsAtOnce, async (range) => {
        await awaitSpace(Math.min(range.lengthBytes, sizeBytes - (this.#backed(ino)?.inode.allocatedBytes ?? sizeBytes)));
        await this.#fetcher.warm(range);
      });
    } catch (reason) {
      // A program has cut the file to nothing meanwhile, or has removed it.
      if (this.#backed(ino)?.mark.serial === mark.serial) throw reason;
    }
  }
}
