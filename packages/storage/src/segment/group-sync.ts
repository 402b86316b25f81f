/** Syncs the containers that have changed. One round serves all changes from before its begin. */
export class GroupSync {
  readonly #syncOne: (container: number) => Promise<void>;
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;
  readonly unsynced: Set<number> = new Set();

  constructor(syncOne: (container: number) => Promise<void>) {
    this.#syncOne = syncOne;
  }

  /** After a failure the kernel may have dropped the pages, so the drive cannot be trusted. */
  sync(): Promise<void> {
    if (this.#running === null) return (this.#running = this.#round().finally(() => (this.#running = null)));
    return (this.#next ??= this.#running
      .catch(() => undefined)
      .then(() => {
        this.#next = null;
        return this.sync();
      }));
  }

  async #round(): Promise<void> {
    const containers = [...this.unsynced];
    this.unsynced.clear();
    await Promise.all(containers.map((container) => this.#syncOne(container)));
  }
}
