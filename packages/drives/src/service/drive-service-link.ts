/** One connection of a serving node to the service "Drives": carries out its requests. */
import { CfsError, Fifo, spanning, traceOf, tracing, withinSpan } from "@cfs/core";
import type { Span } from "@cfs/core";
import { limits } from "@cfs/rpc";
import type { Connection, ReceivedFrame } from "@cfs/rpc";
import { fragmentBlockBytes as blockBytes, termByShard } from "@cfs/storage";
import type { Containers, ShardTerm, StorableFragment } from "@cfs/storage";
import type { DriveServiceParts } from "./drive-service.ts";
import { backgroundIdMin, containersPerReply, decodeRequest, drivesVersion, encodeReply } from "./drives-format.ts";
import type { DriveReply, DriveRequest, StoredPlace } from "./drives-format.ts";

/** Payload and replies of requests that run at once: this, or a quarter of a larger pool. */
const busyBytesMin = 16 << 20;
const busyCountMax = 256;
/** The connection is paused while so many times as much payload waits. */
const heldShare = 1.5;
/** What a request costs beside its bulk. */
const requestBytes = 4096;
/** The longest payload of the log, about. */
const logPayloadBytes = 1 << 20;
/** These say that the request was wrong, or the moment: nothing about the drive. */
const notTheDrive: ReadonlySet<string> = new Set(["NO_SPACE", "QUOTA", "STALE_HANDLE", "INVALID", "AGAIN", "NO_MEMORY", "CORRUPT"]);

export function isFaultOfDrive({ code }: CfsError): boolean {
  return !notTheDrive.has(code);
}

type QueuedRequest = Exclude<DriveRequest, { readonly kind: "storePushed" }>;

interface Task {
  readonly id: number;
  readonly request: QueuedRequest;
  readonly payload: Uint8Array;
  readonly costBytes: number;
  readonly span: Span | null;
}

interface Answer {
  readonly reply: DriveReply;
  readonly payload?: Uint8Array;
  /** Takes back the memory of the payload. */
  readonly release?: () => void;
}

export interface LinkOwner {
  beginTerm(term: number): Promise<void>;
  onEnded(): void;
}

const done: Answer = { reply: { kind: "done" } };

export class DriveServiceLink {
  readonly #parts: DriveServiceParts;
  readonly #connection: Connection;
  readonly #owner: LinkOwner;
  readonly #waiting: Fifo<Task> = new Fifo();
  readonly #busyBytesMax: number;
  #busyBytes = 0;
  #busyCount = 0;
  /** Of requests that came and have no answer. */
  #heldBytes = 0;
  #isPaused = false;
  #isEnded = false;
  /** Of the serving node; null before its hello. */
  term: number | null = null;

  constructor(parts: DriveServiceParts, connection: Connection, owner: LinkOwner) {
    this.#parts = parts;
    this.#connection = connection;
    this.#owner = owner;
    this.#busyBytesMax = Math.max(busyBytesMin, parts.pool.statistics.sizeBytes / 4);
    connection.onFrames = (frames) => this.#receive(frames);
    connection.onClosed = () => this.#end();
  }

  #receive(frames: readonly ReceivedFrame[]): void {
    for (const { head, payload } of frames) {
      try {
        if (this.#isEnded) throw new CfsError("UNREACHABLE", "the connection has ended");
        const { id, request } = decodeRequest(head, this.#parts.crc32c);
        if (this.term === null && request.kind !== "hello") throw new CfsError("INVALID", "the first request is not a hello");
        const context = traceOf(head);
        const span = (context && tracing.tracer?.follow(context, `remote ${request.kind}`, {})) ?? null;
        if (request.kind === "storePushed") {
          this.#release(payload);
          this.#storePushed(id, request, span);
          continue;
        }
        this.#heldBytes += payload.length;
        this.#waiting.push({ id, request, payload, span, costBytes: requestBytes + payload.length + replyBytesOf(request) });
      } catch (reason) {
        this.#release(payload);
        if (!this.#isEnded) this.drop(CfsError.from(reason));
      }
    }
    this.#work();
    if (this.#heldBytes <= heldShare * this.#busyBytesMax || this.#isPaused) return;
    this.#isPaused = true;
    this.#connection.pause();
  }

  #release(payload: Uint8Array): void {
    if (payload.length > 0) this.#parts.release(payload);
  }

  #work(): void {
    while (this.#busyCount < busyCountMax) {
      const next = this.#waiting.first;
      if (next === undefined || (this.#busyCount > 0 && this.#busyBytes + next.costBytes > this.#busyBytesMax)) return;
      this.#waiting.shift();
      this.#busyCount++;
      this.#busyBytes += next.costBytes;
      this.#run(next).catch((reason: unknown) => this.drop(CfsError.from(reason)));
    }
  }

  async #run(task: Task): Promise<void> {
    let answer: Answer;
    try {
      answer = await (tracing.tracer === null ? this.#answer(task) : this.#answerTraced(task));
    } catch (reason) {
      answer = failed(reason);
    } finally {
      this.#release(task.payload);
      this.#heldBytes -= task.payload.length;
    }
    this.#send(task.id, answer, () => {
      answer.release?.();
      this.#busyCount--;
      this.#busyBytes -= task.costBytes;
      this.#work();
    });
    if (!this.#isPaused || this.#heldBytes > (heldShare * this.#busyBytesMax) / 2) return;
    this.#isPaused = false;
    this.#connection.resume();
  }

  /** `sent` is called once, when the answer is on its way or nobody wants it any more. */
  #send(id: number, { reply, payload }: Answer, sent: () => void): void {
    if (this.#isEnded) return sent();
    try {
      const head = encodeReply(id, reply, this.#parts.crc32c);
      this.#connection.send({ head, payload: payload === undefined ? [] : [payload] }, sent);
    } catch (reason) {
      sent();
      this.drop(CfsError.from(reason));
    }
  }

  #answerTraced(task: Task): Promise<Answer> {
    return spanning(
      task.span,
      withinSpan(task.span, () => this.#answer(task)),
    );
  }

  async #answer({ id, request, payload }: Task): Promise<Answer> {
    switch (request.kind) {
      case "hello":
        return this.#greet(request);
      case "ping":
        return this.#serving();
      case "store":
        return this.#store(request, payload, id >= backgroundIdMin);
      case "read":
        return this.#read(request, id >= backgroundIdMin);
      case "free": {
        const { container, offsetBytes, sizeBytes } = request;
        mustBeBlocks(offsetBytes, sizeBytes, Number.MAX_SAFE_INTEGER);
        await (await this.#containers(request.driveId)).free({ container, offsetBytes }, sizeBytes, this.#termOf(request));
        return done;
      }
      case "listOld": {
        const all = await (await this.#containers(request.driveId)).listOld(request.by, request.firstContainer);
        const numbers = all.slice(0, containersPerReply);
        return { reply: { kind: "containers", numbers } };
      }
      case "trim":
        await (await this.#containers(request.driveId)).trim(request.container, request.usedBytes, this.#termOf(request));
        return done;
      case "seal":
      case "strays":
      case "markSwept":
        return this.#sweep(request);
      case "space":
        return { reply: { kind: "spaces", drives: await this.#parts.space.measure() } };
      default: {
        const bytes = await this.#parts.readPayload(request.group, request.index, request.term);
        return { reply: { kind: "bytes", crc: this.#parts.crc32c(bytes) }, payload: bytes };
      }
    }
  }

  async #sweep(request: DriveRequest & { readonly kind: "seal" | "strays" | "markSwept" }): Promise<Answer> {
    const [containers, { by }] = [await this.#containers(request.driveId), request];
    if (by === undefined) throw new CfsError("INVALID", "a step of a sweep does not name its roster");
    if (request.kind === "seal") return { reply: { kind: "unswept", ...(await containers.seal(request.lineage, by)) } };
    if (request.kind === "markSwept") return containers.markSwept({ below: request.below, lineage: request.lineage }, by).then(() => done);
    const numbers = await containers.strays(request.container, request.used, by);
    return numbers === null ? done : { reply: { kind: "segments", numbers } };
  }

  #termOf({ by }: DriveRequest): ShardTerm | number {
    const term = by ?? this.#servedTerm;
    if (term === termByShard) throw new CfsError("INVALID", "a change names neither an epoch nor a shard");
    return term;
  }

  get #servedTerm(): number {
    return this.term ?? 0;
  }

  async #greet({ version, clusterId, term }: DriveRequest & { readonly kind: "hello" }): Promise<Answer> {
    const own = this.#parts.clusterId;
    if (version !== drivesVersion)
      throw new CfsError(
        "NOT_SUPPORTED",
        `the serving node speaks version ${version} of the drives protocol, and this node ${drivesVersion}`,
      );
    if (clusterId !== own) throw new CfsError("INVALID", `the serving node is of cluster ${clusterId}, and this node of ${own}`);
    if (term !== termByShard) await this.#owner.beginTerm(term);
    this.term = term;
    return this.#serving();
  }

  #serving(): Answer {
    return { reply: { kind: "serving", driveIds: this.#parts.containers.driveIds } };
  }

  /**
   * Of a drive that works for this serving node: also one that came into service after its hello.
   */
  async #containers(driveId: string): Promise<Containers> {
    const containers = this.#parts.containers.get(driveId);
    if (containers === null) throw new CfsError("NO_DEVICE", `drive ${driveId} is not in service on its node`);
    if (this.term !== termByShard) await containers.beginTerm(this.#servedTerm);
    return containers;
  }

  async #store(request: DriveRequest & { readonly kind: "store" }, payload: Uint8Array, isBackground: boolean): Promise<Answer> {
    const { crc32c, pool } = this.#parts;
    mustBeBlocks(0, payload.length);
    if (crc32c(payload) !== request.crc) throw new CfsError("CORRUPT", "a fragment was changed on its way");
    // Received into plain memory while the pool was used up: drives take only what lies in the
    // pool.
    const copy = payload.buffer === pool.memory ? null : await pool.takeOrWait(payload.length);
    copy?.set(payload);
    try {
      return { reply: { kind: "stored", ...(await this.#write(request, copy ?? payload, isBackground)) } };
    } finally {
      if (copy !== null) pool.give(copy);
    }
  }

  /** It waits for a mount, so it must not hold up the other requests. The inbox bounds these. */
  #storePushed(id: number, order: DriveRequest & { readonly kind: "storePushed" }, span: Span | null): void {
    const send = (answer: Answer): void => this.#send(id, answer, () => undefined);
    const storing = this.#parts.inbox.store(order, (fragment) => withinSpan(span, () => this.#write(order, fragment)));
    spanning(span, storing).then(
      ({ place, digest }) => send({ reply: { kind: "receipt", ...place, digest } }),
      (reason: unknown) => send(failed(reason)),
    );
  }

  async #write(
    request: DriveRequest & { readonly driveId: string },
    fragment: StorableFragment,
    isBackground = false,
  ): Promise<StoredPlace> {
    const { driveId } = request;
    const containers = await this.#containers(driveId);
    try {
      return { ...(await containers.store(fragment, this.#termOf(request), isBackground)), unusedBytes: containers.unusedBytes };
    } catch (reason) {
      const error = CfsError.from(reason);
      if (isFaultOfDrive(error)) this.#parts.onDriveFailed(driveId, error);
      throw error;
    }
  }

  async #read(
    { driveId, container, offsetBytes, lengthBytes }: DriveRequest & { readonly kind: "read" },
    isBackground: boolean,
  ): Promise<Answer> {
    mustBeBlocks(offsetBytes, lengthBytes);
    const { pool } = this.#parts;
    const containers = await this.#containers(driveId);
    const payload = await pool.takeOrWait(lengthBytes);
    try {
      await containers.read({ container, offsetBytes }, 0, payload, isBackground);
    } catch (reason) {
      pool.give(payload);
      throw reason;
    }
    return { reply: { kind: "bytes", crc: 0 }, payload, release: () => pool.give(payload) };
  }

  /** Ends the connection. The serving node hears why when it asks again. */
  drop(error: CfsError): void {
    if (this.#isEnded) return;
    this.#parts.logger.warn("closing the connection of a serving node", { peer: this.#connection.peer, reason: error.message });
    this.#end();
  }

  #end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    for (const { payload } of this.#waiting.takeAll()) this.#release(payload);
    this.#owner.onEnded();
    this.close().catch((reason: unknown) =>
      this.#parts.logger.warn("closing a connection failed", { reason: CfsError.from(reason).message }),
    );
  }

  close(): Promise<void> {
    this.#isEnded = true;
    return this.#connection.close();
  }
}

function failed(reason: unknown): Answer {
  const { errno, text } = CfsError.from(reason);
  return { reply: { kind: "failed", errno, text } };
}

function replyBytesOf(request: DriveRequest): number {
  if (request.kind === "read") return request.lengthBytes;
  return request.kind === "payload" ? logPayloadBytes : 0;
}

function mustBeBlocks(offsetBytes: number, lengthBytes: number, lengthBytesMax: number = limits.payloadBytesMax): void {
  const isRight = offsetBytes % blockBytes === 0 && lengthBytes % blockBytes === 0 && lengthBytes > 0 && lengthBytes <= lengthBytesMax;
  if (!isRight) throw new CfsError("INVALID", `${lengthBytes} bytes at ${offsetBytes} are not whole blocks of a fragment`);
}
