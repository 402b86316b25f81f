/**
 * Lets a stream of writes to a hard disk share few syncs. A sync takes the head to the journal of
 * the file system and back, which costs as much as 3 MB of writing.
 *
 * Invariant: a write counts as stable only after a sync that began after it had ended.
 */
import { allEnded } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { IoFile } from "./io.ts";

interface Group {
  readonly files: Set<IoFile>;
  readonly beganMs: number;
  readonly synced: PromiseWithResolvers<unknown>;
  bytes: number;
  cancel?: () => void;
}

const [groupBytesMax, groupMsMax] = [32 << 20, 500];
/** The stream has ended when no write has come for about two seeks of its sources. */
const gapMs = 20;

export class StreamSyncs {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly #sync: (file: IoFile) => Promise<void>;
  #group: Group | null = null;
  #writingCount = 0;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">, sync: (file: IoFile) => Promise<void>) {
    this.#clock = clock;
    this.#sync = sync;
  }

  /** Resolves when the write is on stable storage. The caller keeps the file open until then. */
  async after(write: Promise<void>, file: IoFile, bytes: number): Promise<void> {
    this.#writingCount++;
    await write.finally(() => this.#writingCount--);
    const nowMs = this.#clock.monotonicMs();
    const group = (this.#group ??= { files: new Set(), beganMs: nowMs, synced: Promise.withResolvers(), bytes: 0 });
    const end = (): void => {
      this.#group = null;
      group.synced.resolve(allEnded(Array.from(group.files, this.#sync)));
    };
    group.files.add(file);
    group.bytes += bytes;
    group.cancel?.();
    const leftMs = group.beganMs + groupMsMax - nowMs;
    if (group.bytes >= groupBytesMax || leftMs <= 0) end();
    else group.cancel = this.#clock.after(this.#writingCount > 0 ? leftMs : gapMs, end);
    await group.synced.promise;
  }
}
