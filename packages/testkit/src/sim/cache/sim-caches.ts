/** Gives most lives of the mounts of one run a real `BlockCache`, all on one disk. */
import { BlockCache } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { BlockName } from "@cfs/core";
import type { SessionClient } from "@cfs/session/client";
import type { ContentCache, StoredFile } from "@cfs/vfs";

import type { CachingMount } from "../mount/mount-rules.ts";
import { SimBlockStore } from "./sim-block-store.ts";

/** What a cache is told about a file. A planted bug tells it something wrong. */
export type Describe = (file: StoredFile) => StoredFile;

const cachedRate: number = 0.85;
const warmRate: number = 0.5;

export class SimCaches {
  readonly #describe: Describe;
  readonly #disk = { blocks: new Map<BlockName, Uint8Array>(), contents: new Map<BlockName, Uint8Array>() };
  readonly #caches = { "live files": [] as BlockCache[], snapshots: [] as BlockCache[] };

  constructor(describe: Describe) {
    this.#describe = describe;
  }

  get covered(): string[] {
    const hit = Object.entries(this.#caches).filter(([, caches]) => caches.some(({ counts }) => counts.hitCount > 0));
    return hit.map(([what]) => `hits in ${what}`);
  }

  open(mount: CachingMount): ContentCache | undefined {
    if (!mount.random.chance(cachedRate)) return undefined;
    cacheViews(mount.session, this.#cacheIn(this.#caches.snapshots, mount));
    return this.#cacheIn(this.#caches["live files"], mount);
  }

  #cacheIn(list: BlockCache[], { sim, process, session, clock, random, logger }: CachingMount): ContentCache {
    const meanUs = random.pick([100, 10_000, 100_000]);
    const delay = (): Promise<void> => new Promise((resolve) => process.after(random.exponential(meanUs), resolve));
    const store = new SimBlockStore({ ...this.#disk, random, delay, fail: (violation) => sim.fail(violation) });
    const cache = new BlockCache({ store, remote: session, clock, logger }, { directory: "/cache", sizeBytes: 2 ** 30 });
    list.push(cache);
    // A mount has one program, so only such fills can meet its own writes.
    const warm = (file: StoredFile): void => {
      const slow: StoredFile = { ...file, fetch: (...range) => delay().then(() => file.fetch(...range)) };
      delay()
        .then(() => cache.warm(slow, { signal: new AbortController().signal, onBytes: () => undefined }))
        .catch((reason: unknown) => (reason instanceof CfsError ? undefined : sim.fail(reason)));
    };
    return {
      read: (file, ...range) => {
        if (random.chance(warmRate)) warm(this.#describe(file));
        return cache.read(this.#describe(file), ...range);
      },
    };
  }
}

/** The readers of snapshots use the session without a vfs. */
function cacheViews(session: SessionClient, cache: ContentCache): void {
  const viewAt = session.viewAt.bind(session);
  session.viewAt = (cut) => {
    const view = viewAt(cut);
    const read = view.read.bind(view);
    view.read = async (ino, offsetBytes, lengthBytes) => {
      const inode = await view.fetchInode(ino, false);
      if (inode?.hasExtents !== true || offsetBytes >= inode.sizeBytes) return read(ino, offsetBytes, lengthBytes);
      const { sizeBytes } = inode;
      const fetch: StoredFile["fetch"] = (...range) => read(ino, ...range);
      const file: StoredFile = { cut, ino, version: 0, sizeBytes, directory: 0, isCurrent: () => true, fetch, async *neighbours() {} };
      return cache.read(file, offsetBytes, Math.min(lengthBytes, sizeBytes - offsetBytes));
    };
    return view;
  };
}
