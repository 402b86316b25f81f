/**
 * The namespace of a share without a server: the state machine of cfs on a key-value store, with
 * its file data in packs. A commit is one atomic write, which includes the mark of the intent log.
 *
 * Its owner stores the held writes before `commit` and `tidy`, and applies nothing in between.
 */
import { randomBytes } from "node:crypto";
import { assert, CfsError, shellWord } from "@cfs/core";
import type { ClientId, Clock, Logger } from "@cfs/core";
import { applyCommand, KvState, listOrphans, listSessions, listZombies } from "@cfs/namespace";
import type { Command, LogRunUse, OrderedKv, Outcome } from "@cfs/namespace";
import { IntentLog } from "./intent-log.ts";
import type { LogPlace } from "./intent-log.ts";
import { decodeMark, encodeMark } from "./log-format.ts";
import type { LogEntry, LogMark } from "./log-format.ts";
import type { PackFolders, PackStore } from "./pack-store.ts";
import { Packs } from "./packs.ts";

export interface StoreParts {
  readonly kv: OrderedKv;
  readonly folders: PackFolders;
  readonly store: PackStore;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Null if every sync waits for a checkpoint, or for nothing. */
  readonly logPlace: LogPlace | null;
  /** For a tree that ends with the process: a name that only this tree of this gateway has. */
  readonly temporaryName: string | null;
}

const markKey = "~l";
const noMark = new Uint8Array(0);
const zombiesPerStep = 64;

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
  log: IntentLog | null = null;
  appliedSeq = 0;
  readonly #parts: StoreParts;
  readonly #state: WatchedState;
  /** All objects of this namespace are below it. */
  readonly #folder: string;
  /** Whose commands the log has. */
  #logged: Omit<LogMark, "seq"> | null = null;
  /** As the metadata has it. */
  #mark: Uint8Array | null;

  private constructor(parts: StoreParts) {
    this.#mark = parts.kv.get(markKey);
    this.#parts = parts;
    this.#state = new WatchedState(parts.kv, { inodes: 16_384, dirents: 65_536 });
    this.isNew = this.#state.superblock() === null;
    this.#folder = this.#state.superblock()?.clusterId ?? parts.temporaryName ?? `share-${this.clientId}`;
    this.packs = new Packs({ ...parts, state: this.#state }, `${this.#folder}/${this.clientId.slice(0, 12)}`);
  }

  static async open(parts: StoreParts): Promise<StoredNamespace> {
    await discardTemporary(parts);
    const namespace = new StoredNamespace(parts);
    await (namespace.isNew ? namespace.#format() : namespace.#recover());
    if (parts.logPlace !== null) await namespace.#beginLog(parts.logPlace);
    namespace.run({ type: "openSession", clientId: namespace.clientId });
    await namespace.commit();
    return namespace;
  }

  get state(): KvState {
    return this.#state;
  }

  async #format(): Promise<void> {
    await this.#parts.folders.mark(`${this.#folder}/identity`, "The file data of a share of cfs gateway nfs.\n");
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
    const { folders, store, logPlace } = this.#parts;
    if (!(await folders.has(`${this.#folder}/identity`))) {
      const next = "name the content store that the share had before, or copy that folder to this one";
      throw new CfsError("NOT_FOUND", `${store.location} lacks the folder ${this.#folder} with the content`, { details: { next } });
    }
    const mark = this.#mark;
    if (mark !== null && logPlace !== null) await this.#replay(logPlace, decodeMark(mark));
    for (const { clientId } of await listSessions(this.#state, null, 1000)) this.run({ type: "closeSession", clientId });
    for (const { ino } of await listOrphans(this.#state, 0, 10_000)) this.run({ type: "reap", ino });
  }

  /** A crash during this leaves a mark from which the next start goes on. */
  async #replay(place: LogPlace, mark: LogMark): Promise<void> {
    const fail = (reason: unknown): never => {
      const { code, text } = CfsError.from(reason);
      const next = `to give up the changes of the last seconds before the crash: truncate -s 0 ${shellWord(place.path)}`;
      throw new CfsError(code, `the intent log ${place.path} cannot be applied: ${text}`, { details: { next } });
    };
    const entries = await IntentLog.read(place, mark).catch(fail);
    this.#logged = mark;
    this.appliedSeq = mark.seq;
    await this.commit();
    for (const entry of entries) {
      try {
        const { errno } = this.apply(entry);
        if (errno !== 0) this.#parts.logger.error("the store rejected a change of its intent log", { type: entry.command.type, errno });
      } catch (reason) {
        fail(reason);
      }
      if (!this.packs.isFull && entry !== entries.at(-1)) continue;
      await this.packs.store().catch((reason: unknown) => {
        const { code, text } = CfsError.from(reason);
        const next = `free space in ${this.#parts.store.location} or repair it, and start again`;
        throw new CfsError(code, `the data of the intent log cannot be stored: ${text}`, { details: { next } });
      });
      await this.commit();
    }
    this.#parts.logger.info("a store has recovered from a crash", { log: place.path, commands: entries.length });
    this.endLog();
    this.appliedSeq = 0;
    await this.commit();
  }

  /** A store on a full disk must start, so that clients can delete files. */
  async #beginLog(place: LogPlace): Promise<void> {
    try {
      this.log = await IntentLog.open(place);
      this.#logged = { nonce: this.log.nonce, clientId: this.clientId };
    } catch (reason) {
      this.#parts.logger.warn("a store runs without its intent log, so syncs are slower", { reason: CfsError.from(reason).message });
    }
  }

  /** All commands of the log are applied. After the next commit, a start does not read it. */
  endLog(): void {
    this.#logged = null;
  }

  /** A command of the store itself. */
  run(command: Command): Outcome {
    const outcome = applyCommand(this.#state, command, { clientId: null, payloadIndex: null });
    assert(outcome.errno === 0, `the store's own ${command.type} succeeds`);
    return outcome;
  }

  /** A command of the vfs. Its payload is borrowed until the next commit. */
  apply({ seq, command, payload }: LogEntry): Outcome {
    const bytes = payload.length > 1 ? Buffer.concat(payload) : payload[0];
    const hasData = command.type === "write" && bytes !== undefined;
    const payloadIndex = hasData ? this.packs.hold({ ino: command.ino, offsetBytes: command.offsetBytes, bytes }) : null;
    this.appliedSeq = seq;
    return applyCommand(this.#state, command, { clientId: this.#logged?.clientId ?? this.clientId, payloadIndex });
  }

  /** Reads see the batch as soon as this was called. */
  async commit(): Promise<void> {
    const { kv } = this.#parts;
    for (const run of this.#state.thinned) this.packs.thinned(run);
    this.#state.thinned.clear();
    const batch = [...this.#state.encodeDirty(), ...this.packs.takeChanges()];
    const mark = this.#logged === null ? null : encodeMark({ ...this.#logged, seq: this.appliedSeq });
    if (Buffer.compare(mark ?? noMark, this.#mark ?? noMark) !== 0) batch.push({ key: markKey, value: mark });
    this.#mark = mark;
    if (batch.length === 0) return;
    kv.write(batch);
    await kv.flush({ sync: true });
  }

  /** Frees some space before a commit. True if more may be left. */
  async tidy(): Promise<boolean> {
    const zombies = await listZombies(this.#state, 0, zombiesPerStep);
    for (const ino of zombies) this.run({ type: "dropContent", ino, regionsMax: 256 });
    await this.commit();
    return (await this.packs.collect()) || zombies.length > 0;
  }

  close(): Promise<void> {
    return discardTemporary(this.#parts);
  }
}

/** A stop does this, and the next start does it after a crash. */
async function discardTemporary({ kv, folders, store, temporaryName }: StoreParts): Promise<void> {
  if (temporaryName === null) return;
  for (let begin = ""; ;) {
    const entries = await kv.scan({ begin, end: "\u00ff", limit: 10_000 });
    const last = entries.at(-1);
    if (last === undefined) break;
    kv.write(entries.map(({ key }) => ({ key, value: null })));
    await kv.flush({ sync: true });
    begin = last.key;
  }
  for (const name of await folders.namesIn(temporaryName)) await store.delete(name);
}
