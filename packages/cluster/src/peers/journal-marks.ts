/**
 * Notices that this node runs on an old copy of its drives (decision 0025).
 *
 * Nodes report to each other how far their journals are durable, and store these marks. Each Raft
 * stream shows its receiver the stored mark before any message. A node that has started behind that
 * mark has forgotten votes, entries or fragments. It stops, and does not start again.
 *
 * The state store has these marks beside the shards:
 *
 *     "j" number   the last one of another node
 *     "jaccepted"  that of this node when an operator last accepted its drives
 *     "jmissed"    the one that has shown these drives to be old
 *     "jown"       that of this node when it was the only voter, and gave votes to others
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { SnapshotKv } from "@cfs/namespace";
import type { PeerId } from "@cfs/replication";
import { decodeMark, decodeMarkFrame, encodeMark, encodeMarkFrame } from "./journal-mark-format.ts";
import type { JournalMark } from "./journal-mark-format.ts";

export interface JournalMarksParts {
  readonly log: { readonly durableIndex: number };
  readonly store: Pick<SnapshotKv, "get" | "write" | "flush">;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The node must stop. */
  readonly onFailed: (reason: CfsError) => void;
}

export interface JournalMarksOptions {
  readonly nodeId: string;
  /** The marks from before this start do not count any more. */
  readonly acceptsOldDrives?: boolean;
}

const acceptedKey = "jaccepted";
const missedKey = "jmissed";
const ownKey = "jown";

function startedBehind(mark: JournalMark, known: JournalMark): boolean {
  if (mark.nodeId !== known.nodeId || mark.incarnation === known.incarnation) return false;
  return mark.generation === known.generation ? mark.startIndex < known.index : mark.generation < known.generation;
}

function stored({ store }: JournalMarksParts, key: string): JournalMark | null {
  const bytes = store.get(key);
  return bytes && decodeMark(bytes);
}

function oldDrivesError(proof = "another server has seen their journal further on"): CfsError {
  const next =
    "start this server with its current drives; if they are lost and the cluster works without it, join with empty drives; " +
    'else see "Old copies of drives" in docs/operating/servers.md';
  return new CfsError("CORRUPT", `these drives are an old copy, or have lost writes: ${proof}`, { details: { next } });
}

export class JournalMarks {
  readonly #parts: JournalMarksParts;
  readonly #start: JournalMark;
  /** This node must not exchange Raft messages any more. */
  areDrivesOld = false;

  private constructor(parts: JournalMarksParts, start: JournalMark) {
    this.#parts = parts;
    this.#start = start;
  }

  /** Call it before anything is appended to the log. Rejects drives that are known to be old. */
  static async open(parts: JournalMarksParts, { nodeId, acceptsOldDrives = false }: JournalMarksOptions): Promise<JournalMarks> {
    const { log, store, clock, random, logger } = parts;
    const [before, missed] = [stored(parts, acceptedKey)?.generation ?? 0, stored(parts, missedKey)];
    if (missed !== null && !acceptsOldDrives) throw oldDrivesError();
    // An old copy may not know the newest generation, so the time helps.
    const generation = acceptsOldDrives ? Math.max(before, missed?.generation ?? 0, clock.wallTime().sec) + 1 : before;
    const incarnation = Buffer.from(random.bytes(new Uint8Array(8))).toString("hex");
    const start = { nodeId, incarnation, generation, startIndex: log.durableIndex, index: log.durableIndex };
    const own = stored(parts, ownKey);
    if (own !== null && startedBehind(start, own)) throw oldDrivesError("their journal lacks that other servers have got votes");
    if (acceptsOldDrives) {
      logger.warn("this start accepts drives that may be an old copy; leave out --accept-old-drives the next time");
      store.write([
        { key: acceptedKey, value: encodeMark(start) },
        { key: missedKey, value: null },
      ]);
      await store.flush({ sync: true });
    }
    return new JournalMarks(parts, start);
  }

  get index(): number {
    return this.#parts.log.durableIndex;
  }

  /** No later start gets behind the present end of the journal, even if it meets no other node. */
  keepOwn(): Promise<void> {
    const { store } = this.#parts;
    store.write([{ key: ownKey, value: encodeMark({ ...this.#start, index: this.index }) }]);
    return store.flush({ sync: true });
  }

  frameFor(peer: PeerId): Uint8Array {
    return encodeMarkFrame({ sender: { ...this.#start, index: this.index }, receiver: stored(this.#parts, `j${peer}`) });
  }

  /** Returns false when the sender runs on old drives, or is an incarnation that has ended. */
  take(from: PeerId, frame: Uint8Array): boolean {
    const { sender, receiver } = decodeMarkFrame(frame);
    if (receiver !== null && startedBehind(this.#start, receiver)) this.#stop(from, receiver);
    const known = stored(this.#parts, `j${from}`);
    if (known !== null && startedBehind(sender, known)) return false;
    this.#parts.store.write([{ key: `j${from}`, value: encodeMark(sender) }]);
    return true;
  }

  /** The finding is stored, because the journal may grow past the mark before the next start. */
  #stop(witness: PeerId, missed: JournalMark): void {
    const { store, logger, onFailed } = this.#parts;
    if (this.areDrivesOld) return;
    this.areDrivesOld = true;
    logger.error("the journal has gone back", { witness, seenIndex: missed.index, startIndex: this.#start.startIndex });
    store.write([{ key: missedKey, value: encodeMark(missed) }]);
    const fail = (): void => onFailed(oldDrivesError());
    store.flush({ sync: true }).then(fail, fail);
  }
}
