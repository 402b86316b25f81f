/**
 * The spans of the sampled requests and commands of one connection.
 *
 * Invariant: a trace goes on to other nodes only when the rules say that all of them understand it.
 */
import { CfsError, shownInode, traceOf, tracing, withinSpan } from "@cfs/core";
import type { Span, SpanFields } from "@cfs/core";
import { homeShardOf, shardOf } from "@cfs/namespace";
import type { ClientCommand, GroupMember } from "@cfs/namespace";
import { packedBytesOf, writesOf } from "../format/allotment-format.ts";
import type { Request } from "../format/session-format.ts";
import type { ShardLogs } from "./ports.ts";

/** Of requests, and of commands. */
const openMax = 1_024;

export class LinkTraces {
  readonly #shards: ShardLogs;
  readonly #requests: Map<number, Span> = new Map();
  /** In their order, until they are acknowledged. */
  readonly #commands: { readonly seq: number; readonly span: Span }[] = [];
  /** Of the frame that is being taken. */
  #context: Uint8Array | null = null;

  constructor(shards: ShardLogs) {
    this.#shards = shards;
  }

  /** To be called first for each frame. Null: a message without a frame of its own. */
  takes(head: Uint8Array | null): void {
    this.#context = tracing.tracer === null || head === null ? null : traceOf(head);
  }

  #follow(context: Uint8Array, name: string, fields: SpanFields): Span | null {
    return tracing.tracer?.follow(context, `session ${name}`, fields) ?? null;
  }

  request(id: number, request: Request): void {
    if (this.#context === null || this.#requests.size >= openMax || this.#requests.has(id)) return;
    const asked = request.kind === "view" ? request.request : request;
    const inode = "parent" in asked ? asked.parent : "ino" in asked ? asked.ino : null;
    const span = this.#follow(this.#context, request.kind, {
      ...(inode !== null && { inode: shownInode(inode), shard: shardOf(inode, this.#shards.list.length) }),
      ...("lengthBytes" in asked && { bytes: asked.lengthBytes }),
    });
    if (span !== null) this.#requests.set(id, span);
  }

  /** Runs the work for a request, so that the drives find its span. */
  answering<Result>(id: number, work: () => Result): Result {
    return withinSpan(this.#requests.get(id) ?? null, work);
  }

  answered(id: number, errno: number): void {
    if (this.#requests.size === 0) return;
    this.#requests.get(id)?.end(errno === 0 ? undefined : CfsError.fromErrno(errno, "the request failed"));
    this.#requests.delete(id);
  }

  command(seq: number, command: ClientCommand, bytes: number): void {
    if (this.#context === null || this.#commands.length >= openMax) return;
    const shard = homeShardOf(command, this.#shards.list.length);
    const span = this.#follow(this.#context, command.type, { shard, ...("ino" in command && { inode: shownInode(command.ino) }), bytes });
    if (span !== null) this.#commands.push({ seq, span });
  }

  /** The writes of a segment share one span. */
  packed(members: readonly GroupMember[]): void {
    const last = writesOf(members).at(-1);
    if (this.#context === null || last === undefined) return;
    this.command(last.seq, last.command, packedBytesOf(members));
  }

  /** The span of the first sampled command among these numbers. */
  spanOf(firstSeq: number, lastSeq: number): Span | null {
    for (const { seq, span } of this.#commands) if (seq >= firstSeq) return seq <= lastSeq ? span : null;
    return null;
  }

  acknowledged(seq: number): void {
    while ((this.#commands[0]?.seq ?? Infinity) <= seq) this.#commands.shift()?.span.end();
  }

  end(): void {
    const spans = [...this.#requests.values(), ...this.#commands.splice(0).map(({ span }) => span)];
    for (const span of spans) span.end(new CfsError("UNREACHABLE", "the connection has ended"));
    this.#requests.clear();
  }
}
