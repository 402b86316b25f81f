/**
 * The commands of one connection: which number comes next, and which the client may forget.
 *
 * Invariants: a command is proposed at most once, in sequence; progress is reported only for what
 * is durable.
 */
import { assert, CfsError } from "@cfs/core";
import { homeShardOf, withoutReap } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { hasPayload, writesOf } from "../format/allotment-format.ts";
import type { PackedMessage } from "../format/allotment-format.ts";
import { mustBeGroup, mustBeOfClient, mustFitPayload } from "./client-commands.ts";
import { CommandQueue } from "./command-queue.ts";
import type { OpenLink, SessionLinkParts } from "./link-owner.ts";
import type { CommandQueueEvents } from "./proposals.ts";
import { logAt } from "./shard-logs.ts";

/** With more free space, it does not matter that a mount has an old figure. */
const watchedBytes = 1 << 30;

export class LinkCommands {
  readonly queue: CommandQueue;
  readonly #parts: SessionLinkParts;
  readonly #link: OpenLink;
  #lastSeq: number;
  /** The last numbers that this connection has left out. */
  #gap = { afterSeq: 0, beforeSeq: 0 };
  #acknowledgedSeq = 0;
  #reportedBytes: number;
  /** The command whose way to durability is timed; 0 for none. */
  #timedSeq = 0;
  #timedMs = 0;

  constructor(parts: SessionLinkParts, link: OpenLink, lastSeq: number) {
    this.#parts = parts;
    this.#link = link;
    this.#lastSeq = lastSeq;
    this.#reportedBytes = parts.space.availableBytes;
    const events: CommandQueueEvents = {
      onDurable: (seq) => this.#durable(seq),
      onRejected: link.onRejected,
      onFailed: (error) => link.drop(link.rules.standBy(link.clientId, error)),
      onRoom: () => link.wire.resumeIfRoom(this.queue.queuedBytes),
      spanOf: (firstSeq, upToSeq) => link.traces.spanOf(firstSeq, upToSeq),
    };
    this.queue = new CommandQueue(parts, link.clientId, events, () => parts.sharing.leases.sharesWork(link.clientId));
  }

  get lastSeq(): number {
    return this.#lastSeq;
  }

  take(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
    const { rules, clientId } = this.#link;
    mustBeOfClient(command);
    this.#mustBeKnown(seq, command);
    if (seq <= this.#lastSeq) {
      // Mounts of 0.3.0 and 0.4.0 can let a write pass the one before it. That one is lost.
      if (seq > this.#gap.afterSeq && seq < this.#gap.beforeSeq)
        this.#link.onRejected(seq, command, new CfsError("IO", `command ${seq} came after command ${this.#lastSeq}; upgrade this mount`));
      // Any other is sent again after a reconnect, though it had arrived.
      if (payload) this.#parts.pool.release(payload);
      return;
    }
    const shard = this.#takeNumber(seq, command);
    mustFitPayload(seq, command, payload);
    this.#count(seq, command.type, shard, payload?.length ?? 0);
    this.#link.traces.command(seq, command, payload?.length ?? 0);
    const refusal = rules.refusalOf(command, clientId, this.queue);
    const apart = command.type === "unlink" ? this.#parts.unlinked.reapApart(seq, command, clientId) : null;
    this.queue.command(seq, apart === null ? command : withoutReap(command), payload, refusal);
    if (apart !== null) this.queue.request(apart);
  }

  takePacked({ token, members }: PackedMessage): void {
    const { rules, clientId, allotments } = this.#link;
    mustBeGroup(this.#parts.shards, members);
    const refusals = members.flatMap(({ seq, command }) => {
      this.#mustBeKnown(seq, command);
      const shard = this.#takeNumber(seq, command);
      this.#count(seq, command.type, shard, hasPayload(command) ? command.lengthBytes : 0);
      return rules.refusalOf(command, clientId, this.queue) ?? [];
    });
    const isAnySo = (whys: readonly (CfsError | null)[]): boolean => whys.some((why) => why !== null);
    const isRefused = refusals.length === 0 ? null : Promise.all(refusals).then(isAnySo, () => true);
    this.#link.traces.packed(members);
    this.queue.packed(members, isRefused, () => allotments.take(token, writesOf(members)));
  }

  #mustBeKnown(seq: number, command: ClientCommand): void {
    if ("isConcurrent" in command && !this.#parts.sharing.leases.sharesWork(this.#link.clientId))
      throw new CfsError("AGAIN", `command ${seq} is for a shared directory, which some servers do not know yet`);
  }

  /** Returns the shard of the command. */
  #takeNumber(seq: number, command: ClientCommand): number {
    const { shards } = this.#parts;
    const shard = homeShardOf(command, shards.list.length);
    logAt(shards, shard);
    // The numbers in between may have gone to other servers.
    if (seq <= this.#lastSeq) throw new CfsError("INVALID", `command ${seq} came after command ${this.#lastSeq}`);
    if (seq > this.#lastSeq + 1) this.#gap = { afterSeq: this.#lastSeq, beforeSeq: seq };
    this.#lastSeq = seq;
    return shard;
  }

  /** The time to durability is taken of one command at a time: a sample, for almost nothing. */
  #count(seq: number, kind: string, shard: number, payloadBytes: number): void {
    const { figures, clock } = this.#parts;
    figures.countOperation(kind, shard);
    figures.bytesWritten += payloadBytes;
    this.#link.load.count(0, payloadBytes);
    if (this.#timedSeq !== 0) return;
    this.#timedSeq = seq;
    this.#timedMs = clock.monotonicMs();
  }

  #durable(seq: number): void {
    assert(seq <= this.#lastSeq, "a durable command has arrived");
    const { figures, clock, space } = this.#parts;
    if (this.#timedSeq !== 0 && seq >= this.#timedSeq) {
      figures.commit.observeMs(clock.monotonicMs() - this.#timedMs);
      this.#timedSeq = 0;
    }
    const held = space.whenAcknowledgeable?.() ?? null;
    if (held === null) return this.#acknowledge(seq);
    const acknowledge = (): void => this.#acknowledge(seq);
    held.then(acknowledge, acknowledge);
  }

  #acknowledge(seq: number): void {
    if (seq < this.#acknowledgedSeq) return;
    this.#acknowledgedSeq = seq;
    this.#link.traces.acknowledged(seq);
    this.#sendProgress();
  }

  /** Otherwise a quiet mount would count on space that others have taken, and use the reserve. */
  reportShrunkSpace(): void {
    if (this.#parts.space.availableBytes < Math.min(watchedBytes, this.#reportedBytes / 2)) this.#sendProgress();
  }

  #sendProgress(): void {
    const { space } = this.#parts;
    this.#reportedBytes = space.availableBytes;
    this.#link.wire.send({
      type: "progress",
      durableSeq: this.#acknowledgedSeq,
      availableBytes: space.windowBytes ?? space.availableBytes,
    });
  }
}
