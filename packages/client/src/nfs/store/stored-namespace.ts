/**
 * The namespace of a share without a server: the state machine of cfs on a key-value store, with
 * its file data in packs. It needs no log, because each batch of commands is one atomic write.
 *
 * Its one owner calls `apply`, `commit` and `tidy` one after the other.
 */
import { randomBytes } from "node:crypto";
import { assert, CfsError } from "@cfs/core";
import type { ClientId, Clock } from "@cfs/core";
import { applyCommand, KvState, listOrphans, listSessions, listZombies } from "@cfs/namespace";
import type { Command, LogRunUse, OrderedKv, Outcome } from "@cfs/namespace";
import type { ObjectStore } from "@cfs/object-store";
import { Packs } from "./packs.ts";

export interface StoreParts {
  readonly kv: OrderedKv;
  readonly objects: ObjectStore;
  readonly clock: Clock;
  /** The metadata ends with the process. */
  readonly isTemporary: boolean;
}

class WatchedState extends KvState {
  /** Runs that may have lost bytes since the last commit. */
  readonly thinned = new Set<number>();

  override setLogRun(run: number, use: LogRunUse | null): void {
    if ((use?.liveBytes ?? 0) <= (this.logRun(run)?.liveBytes ?? 0)) this.thinned.add(run);
    super.setLogRun(run, use);
  }
}

export class StoredNamespace {
  readonly clientId: ClientId = randomBytes(16).toString("hex") as ClientId;
  readonly packs: Packs;
  readonly isNew: boolean;
  readonly #parts: StoreParts;
  readonly #state: WatchedState;
  /** All objects of this namespace are below it. */
  readonly #folder: string;

  private constructor(parts: StoreParts) {
    this.#parts = parts;
    this.#state = new WatchedState(parts.kv, { inodes: 16_384, dirents: 65_536 });
    this.isNew = this.#state.superblock() === null;
    this.#folder = this.#state.superblock()?.clusterId ?? `${parts.isTemporary ? "temporary" : "share"}-${this.clientId}`;
    this.packs = new Packs({ ...parts, state: this.#state }, `${this.#folder}/${this.clientId.slice(0, 12)}`);
  }

  static async open(parts: StoreParts): Promise<StoredNamespace> {
    const namespace = new StoredNamespace(parts);
    await (namespace.isNew ? namespace.#format() : namespace.#recover());
    namespace.run({ type: "openSession", clientId: namespace.clientId });
    await namespace.commit();
    return namespace;
  }

  get state(): KvState {
    return this.#state;
  }

  async #format(): Promise<void> {
    await this.#parts.objects.put(`${this.#folder}/identity`, Buffer.from("The file data of a share of cfs gateway nfs.\n"));
    const drives = [{ index: 0, id: "objects", node: 1, state: "ok" as const }];
    this.run({
      type: "format",
      clusterId: this.#folder,
      shard: 0,
      shardCount: 1,
      drives,
      uid: 0,
      gid: 0,
      time: this.#parts.clock.wallTime(),
    });
  }

  async #recover(): Promise<void> {
    const { objects } = this.#parts;
    if ((await objects.get(`${this.#folder}/identity`)) === null) {
      const next = "name the content store that the share had before, or copy that folder to this one";
      throw new CfsError("NOT_FOUND", `${objects.location} lacks the folder ${this.#folder} with the content`, { details: { next } });
    }
    for (const { clientId } of await listSessions(this.#state, null, 1000)) this.run({ type: "closeSession", clientId });
    for (const { ino } of await listOrphans(this.#state, 0, 10_000)) this.run({ type: "reap", ino });
  }

  /** A command of the store itself. */
  run(command: Command): Outcome {
    const outcome = applyCommand(this.#state, command, { clientId: null, payloadIndex: null });
    assert(outcome.errno === 0, `the store's own ${command.type} succeeds`);
    return outcome;
  }

  /** A command of the vfs. */
  apply(command: Command, payloadIndex: number | null): Outcome {
    return applyCommand(this.#state, command, { clientId: this.clientId, payloadIndex });
  }

  /** Reads see the batch as soon as this was called. */
  async commit(): Promise<void> {
    for (const run of this.#state.thinned) this.packs.thinned(run);
    this.#state.thinned.clear();
    const batch = [...this.#state.encodeDirty(), ...this.packs.takeChanges()];
    if (batch.length === 0) return;
    this.#parts.kv.write(batch);
    await this.#parts.kv.flush({ sync: true });
  }

  /** Frees some space between two commits. Returns false if there was no work. */
  async tidy(): Promise<boolean> {
    const zombies = await listZombies(this.#state, 0, 64);
    for (const ino of zombies) this.run({ type: "dropContent", ino, regionsMax: 256 });
    return (await this.packs.collect()) || zombies.length > 0;
  }

  async close(): Promise<void> {
    const { objects, isTemporary } = this.#parts;
    if (isTemporary) for await (const { key } of objects.list(`${this.#folder}/`)) await objects.delete(key);
  }
}
