/**
 * The `Remote` of a share that has no server. A `Committer` takes the commands, and the request
 * handler of a real server answers the requests.
 *
 * Invariant: a request waits until the commands before it are applied.
 */
import { setImmediate } from "node:timers/promises";
import { CfsError, Periodic, systemRandom } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { ClientCommand, Command, Outcome, Placement } from "@cfs/namespace";
import type { Request } from "@cfs/session";
import { SessionQueries } from "@cfs/session/client";
import type { Answer } from "@cfs/session/client";
import { RequestHandler, Sharing } from "@cfs/session/server";
import type { Space } from "@cfs/session/server";
import type { Awaitable, DataReader, ReadResult, Remote, RemoteListener } from "@cfs/vfs";
import { Committer } from "./committer.ts";
import type { CommitterParts } from "./committer.ts";
import type { PackReader } from "./pack-reader.ts";

export interface StoreRemoteParts extends CommitterParts {
  readonly reader: PackReader;
  readonly clock: Clock;
}

/** So long a command waits for its checkpoint, unless many others come. */
const upkeepMs = 500;
const nothing = (): void => undefined;

export class StoreRemote extends SessionQueries implements Remote {
  listener: RemoteListener | null = null;
  readonly placement: Placement = { shardCount: 1, isScattered: false };
  /** Answers without a promise if the page cache has the bytes. */
  readonly reader: DataReader = { read: ({ ino }, offsetBytes, lengthBytes) => this.#read(ino, offsetBytes, lengthBytes) };
  readonly #parts: StoreRemoteParts;
  readonly #handler: RequestHandler;
  readonly #committer: Committer;
  readonly #upkeep: Periodic;
  #needsUpkeep = true;
  #isClosing = false;

  constructor(parts: StoreRemoteParts) {
    super(nothing);
    const { namespace, clock } = parts;
    this.#parts = parts;
    this.#committer = new Committer(parts, {
      onProgress: (progress) => this.listener?.onProgress(progress),
      onRejected: (rejection) => this.listener?.onRejected(rejection),
    });
    const commit = (command: Command): Promise<Outcome> => this.#committer.checkpoint(() => namespace.run(command));
    this.#handler = new RequestHandler({
      shards: { placement: this.placement, list: [{ state: namespace.state, commit, run: commit, whenUnlocked: () => null }] },
      sharing: new Sharing(),
      reader: this,
      space: spaceOf(parts.freeBytes),
      clock,
      random: systemRandom(),
      figures: { bytesRead: 0, bytesWritten: 0, read: { observeMs: nothing }, countOperation: nothing },
    });
    this.#upkeep = new Periodic(parts, { intervalMs: upkeepMs, failure: "a store cannot free space" }, () => this.#keepUp());
    this.#upkeep.start();
  }

  submit(seq: number, command: ClientCommand, payload: readonly Uint8Array[], release: (() => void) | null): void {
    this.#needsUpkeep = true;
    this.#committer.submit({ seq, command, payload, release });
  }

  hurry(): void {
    this.#committer.hurry();
  }

  override async read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
    return this.#read(ino, offsetBytes, lengthBytes);
  }

  #read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Awaitable<ReadResult> {
    const { reader } = this.#parts;
    if (this.#committer.isApplied) return reader.read(ino, offsetBytes, lengthBytes);
    return new Promise<void>((resolve) => this.#committer.whenApplied(resolve)).then(() => reader.read(ino, offsetBytes, lengthBytes));
  }

  /** No other client exists that could want a lease or a file. */
  keepLeases(): void {}
  releaseLease(): void {}
  closed(): void {}

  protected ask(request: Request): Promise<Answer> {
    return new Promise((resolve, reject) => {
      this.#committer.whenApplied(() => {
        this.#handler.answer(request, this.#parts.namespace.clientId, ({ errno, body, leases = [] }, [payload = new Uint8Array(0)]) => {
          if (leases.length > 0) this.listener?.onLeases(leases, request.kind === "grant");
          if (errno === 0) resolve({ body, payload });
          else reject(CfsError.fromErrno(errno, Buffer.from(body).toString()));
        });
      });
    });
  }

  async #keepUp(): Promise<void> {
    const { namespace } = this.#parts;
    for (let hasWork = this.#needsUpkeep; hasWork && !this.#isClosing && !this.#committer.isStopped;) {
      hasWork = await this.#committer.checkpoint(() => {
        this.#needsUpkeep = !this.#committer.isApplied;
        return namespace.tidy();
      });
      hasWork = (await namespace.packs.emptyTrash()) || hasWork;
      // Stores in memory never wait, so no call would come in between.
      if (hasWork) await setImmediate();
    }
  }

  /** The vfs is closed before, so everything is durable. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#upkeep.close();
    await this.#committer.close();
    await this.#parts.namespace.close();
  }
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
