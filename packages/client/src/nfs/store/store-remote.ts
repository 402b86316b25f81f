/**
 * The `Remote` of a share that has no server. It uploads the data of a batch of commands, applies
 * them, and commits the metadata. The request handler of a real server answers the requests.
 *
 * Invariant: a request waits for the commands before it. While the content store is away, the batch
 * waits and is tried again.
 */
import { setImmediate, setTimeout as delay } from "node:timers/promises";
import { CfsError, Fifo, Periodic, Serial, systemRandom } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { entriesPerRun } from "@cfs/namespace";
import type { ClientCommand, Command, Outcome, Placement } from "@cfs/namespace";
import type { Request } from "@cfs/session";
import { SessionQueries } from "@cfs/session/client";
import type { Answer } from "@cfs/session/client";
import { RequestHandler, Sharing } from "@cfs/session/server";
import type { FileReader, Space } from "@cfs/session/server";
import type { Remote, RemoteListener } from "@cfs/vfs";
import type { StoredNamespace } from "./stored-namespace.ts";

export interface StoreRemoteParts {
  readonly namespace: StoredNamespace;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly freeBytes: () => number;
  /** The metadata cannot be written. Nothing becomes durable any more. */
  readonly onFailure: (reason: unknown) => void;
}

interface Submitted {
  readonly seq: number;
  readonly command: ClientCommand;
  readonly payload: readonly Uint8Array[];
  readonly release: (() => void) | null;
}

const packBytes = 16 << 20;
/** So long a command waits for others, if nobody waits for it. */
const gatherMs = 200;
const retryMs = 1000;
const nothing = (): void => undefined;

export class StoreRemote extends SessionQueries implements Remote {
  listener: RemoteListener | null = null;
  readonly placement: Placement = { shardCount: 1, isScattered: false };
  readonly #parts: StoreRemoteParts;
  readonly #handler: RequestHandler;
  readonly #queue = new Fifo<Submitted>();
  readonly #requests = new Fifo<{ readonly afterSeq: number; readonly run: () => void }>();
  readonly #turns = new Serial();
  readonly #upkeep: Periodic;
  #queuedBytes = 0;
  #lastSeq = 0;
  #appliedSeq = 0;
  #isScheduled = false;
  #mayHaveGarbage = true;
  #isStopped = false;

  constructor(parts: StoreRemoteParts) {
    super(nothing);
    const { namespace, clock } = parts;
    this.#parts = parts;
    const commit = (command: Command): Promise<Outcome> => this.#turn(() => namespace.run(command));
    const reader: FileReader = {
      read: (...range) => namespace.packs.read(...range).then((bytes) => ({ lengthBytes: bytes.length, parts: [bytes], release: nothing })),
    };
    this.#handler = new RequestHandler({
      shards: { placement: this.placement, list: [{ state: namespace.state, commit, run: commit, whenUnlocked: () => null }] },
      sharing: new Sharing(),
      reader,
      space: spaceOf(parts.freeBytes),
      clock,
      random: systemRandom(),
      figures: { bytesRead: 0, bytesWritten: 0, read: { observeMs: nothing }, countOperation: nothing },
    });
    this.#upkeep = new Periodic(parts, { intervalMs: gatherMs, failure: "a store cannot free space" }, () => this.#keepUp());
    this.#upkeep.start();
  }

  submit(seq: number, command: ClientCommand, payload: readonly Uint8Array[], release: (() => void) | null): void {
    this.#lastSeq = seq;
    this.#queue.push({ seq, command, payload, release });
    this.#queuedBytes += bytesOf(payload);
    if (this.#queuedBytes >= packBytes) this.hurry();
  }

  hurry(): void {
    if (this.#isScheduled || this.#queue.first === undefined) return;
    this.#isScheduled = true;
    this.#turn(() => this.#applyBatch())
      .then((durableSeq) => this.listener?.onProgress({ durableSeq, availableBytes: this.#parts.freeBytes() }))
      .catch((reason: unknown) => this.#fail(reason));
  }

  /** No other client exists that could want a lease or a file. */
  releaseLease(): void {}
  closed(): void {}

  protected ask(request: Request): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const run = (): void => {
        this.#handler.answer(request, this.#parts.namespace.clientId, ({ errno, body, leases = [] }, [payload = new Uint8Array(0)]) => {
          if (leases.length > 0) this.listener?.onLeases(leases, request.kind === "grant");
          if (errno === 0) resolve({ body, payload });
          else reject(CfsError.fromErrno(errno, Buffer.from(body).toString()));
        });
      };
      if (this.#appliedSeq === this.#lastSeq) return queueMicrotask(run);
      this.#requests.push({ afterSeq: this.#lastSeq, run });
      this.hurry();
    });
  }

  /** Runs the work alone, and makes its changes durable. */
  #turn<T>(work: () => T | Promise<T>): Promise<T> {
    return this.#turns.run(async () => {
      if (this.#isStopped) throw new CfsError("AGAIN", "the store has stopped");
      try {
        return await work();
      } finally {
        if (!this.#isStopped) await this.#commit();
      }
    });
  }

  #commit(): Promise<void> {
    return this.#parts.namespace.commit().catch((reason: unknown) => {
      this.#fail(reason);
      throw reason;
    });
  }

  #fail(reason: unknown): void {
    if (!this.#isStopped) this.#parts.onFailure(reason);
    this.#isStopped = true;
  }

  async #applyBatch(): Promise<number> {
    // Calls that have arrived together share the batch.
    await setImmediate();
    const batch: Submitted[] = [];
    const bytesLeft = this.#queuedBytes - packBytes;
    for (
      let next = this.#queue.first;
      next !== undefined && batch.length < entriesPerRun && this.#queuedBytes > bytesLeft;
      next = this.#queue.first
    ) {
      this.#queue.shift();
      this.#queuedBytes -= bytesOf(next.payload);
      batch.push(next);
    }
    this.#isScheduled = false;
    this.hurry();
    let index = await this.#upload(batch);
    try {
      for (const { seq, command, payload, release } of batch) {
        const { errno } = this.#parts.namespace.apply(command, payload.length > 0 ? index++ : null);
        if (errno !== 0)
          this.listener?.onRejected({ seq, errno, message: "the store rejected a change", ino: "ino" in command ? command.ino : 0 });
        release?.();
        this.#appliedSeq = seq;
      }
    } catch (reason) {
      // Half of a command must never be committed.
      this.#fail(reason);
      throw reason;
    }
    const committed = this.#commit();
    while ((this.#requests.first?.afterSeq ?? Infinity) <= this.#appliedSeq) this.#requests.shift()?.run();
    await committed;
    this.#mayHaveGarbage = true;
    return this.#appliedSeq;
  }

  async #upload(batch: readonly Submitted[]): Promise<number> {
    const writes = batch.flatMap(({ command, payload }) =>
      command.type === "write" && payload.length > 0 ? [{ ...command, payload }] : [],
    );
    for (let attempt = 0; writes.length > 0; attempt++) {
      try {
        return await this.#parts.namespace.packs.add(writes);
      } catch (reason) {
        if (attempt % 30 === 0)
          this.#parts.logger.error("the content store takes no data; clients wait until it does", {
            reason: CfsError.from(reason).message,
          });
        await this.#commit();
        await delay(retryMs, undefined, { ref: false });
      }
    }
    return 0;
  }

  async #keepUp(): Promise<void> {
    this.hurry();
    while (this.#mayHaveGarbage && !this.#isStopped) {
      this.#mayHaveGarbage = false;
      if (!(await this.#turn(() => this.#parts.namespace.tidy()))) return;
      this.#mayHaveGarbage = true;
      this.hurry();
    }
  }

  /** The vfs is closed before, so everything is durable. */
  async close(): Promise<void> {
    await this.#turns.run(() => (this.#isStopped = true));
    await this.#upkeep.close();
    await this.#parts.namespace.close();
  }
}

function bytesOf(payload: readonly Uint8Array[]): number {
  return payload.reduce((sum, view) => sum + view.length, 0);
}

function spaceOf(freeBytes: () => number): Space {
  return {
    get availableBytes() {
      return freeBytes();
    },
    get report() {
      return { freeBytes: freeBytes() };
    },
    isVague: false,
    refresh: () => Promise.resolve(),
    spend: nothing,
  };
}
