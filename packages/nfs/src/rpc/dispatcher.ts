/**
 * Turns a call into its reply: finds the procedure, runs it and counts it.
 *
 * A client sends a call again when it has lost its connection. A second REMOVE would fail, so the
 * dispatcher keeps the recent replies of such procedures, and repeats them.
 */
import { crc32 } from "node:zlib";
import { RecentMap } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { CallCounts } from "../call-counts.ts";
import { senderOf } from "../kerberos/flavors.ts";
import type { Principal } from "../kerberos/flavors.ts";
import { andThen } from "../shares/file-tree.ts";
import type { LocalCaller } from "./local-callers.ts";
import { acceptStatus, authDenial, authStatus, beginReply, readCall } from "./message-format.ts";
import type { CallHeader, Credentials, GssCredential } from "./message-format.ts";
import { XdrError, XdrReader, XdrWriter } from "./xdr-format.ts";

export interface Peer {
  readonly address: string;
  readonly port: number;
  /** The address that the peer has connected to; null for UDP. */
  readonly localAddress: string | null;
  /** Undefined for another machine. */
  readonly local?: LocalCaller | undefined;
  /** The storage whose calls have filled the connection, and do not end. */
  stuck?: ReadonlySet<object | null>;
}

export interface Call {
  readonly peer: Peer;
  readonly credentials: Credentials | null;
  /** Null without Kerberos. With it, the credentials are those of the principal's user. */
  readonly principal: Principal | null;
  /** The flavour that a share demands does not count for this call. */
  readonly isExempt?: boolean;
  /** Its memory is borrowed until the procedure has ended. */
  readonly args: XdrReader;
  readonly reply: XdrWriter;
  /** What the call may wait for. */
  storage: object | null;
}

export type Sender = Pick<Call, "peer" | "principal">;

/** A user of this machine who has no ticket, and whom the gateway does not admit as such. */
export function isGuest({ peer, principal }: Sender): boolean {
  return principal === null && (peer.local?.refusal ?? null) !== null;
}

export interface Procedure {
  readonly name: string;
  readonly mustRunOnce?: boolean;
  /** Writes the results, and returns the name of their status. */
  run(call: Call): string | Promise<string>;
}

export interface Program {
  readonly name: string;
  readonly number: number;
  readonly version: number;
  readonly allowsUdp: boolean;
  readonly procedures: Readonly<Record<number, Procedure>>;
}

/** Runs a call whose sender is known. */
export type Serve = (args: XdrReader, credentials: Credentials | null, principal: Principal | null) => Awaitable<XdrWriter>;

export interface GssLayer {
  answer(header: CallHeader, gss: GssCredential, args: XdrReader, peer: Peer, serve: Serve): Promise<XdrWriter>;
}

export interface DispatcherParts {
  /** Null without a keytab. */
  readonly kerberos: GssLayer | null;
  readonly programs: readonly Program[];
  readonly counts: CallCounts;
  readonly clock: Clock;
  readonly logger: Logger;
}

const nullProcedure: Procedure = { name: "NULL", run: () => "OK" };
const keptRepliesMax = 16_384;
const keptReplyMs = 300_000;

export class Dispatcher {
  /** The calls that wait for something. */
  readonly running: Set<Call> = new Set();
  readonly #parts: DispatcherParts;
  readonly #replies = new RecentMap<string, { readonly atMs: number; readonly text: Awaitable<string> }>(keptRepliesMax);

  constructor(parts: DispatcherParts) {
    this.#parts = parts;
  }

  /** Throws XdrError at once if the message is no call. */
  answer(message: Buffer, peer: Peer): Awaitable<XdrWriter> {
    const args = new XdrReader(message);
    const header = readCall(args);
    if (header instanceof XdrWriter) return header;
    if (header.gss === undefined) return this.#serve(header, peer, args, peer.local?.credentials ?? header.credentials, null);
    const { kerberos, logger } = this.#parts;
    if (kerberos !== null) return kerberos.answer(header, header.gss, args, peer, this.#serve.bind(this, header, peer));
    logger.info("a client has tried Kerberos, which needs --keytab", { client: peer.address });
    return authDenial(header.xid, authStatus.badCredential);
  }

  #serve(
    header: CallHeader,
    peer: Peer,
    args: XdrReader,
    credentials: Credentials | null,
    principal: Principal | null,
  ): Awaitable<XdrWriter> {
    const { xid } = header;
    const program = this.#parts.programs.find(({ number, version }) => number === header.program && version === header.version);
    if (program === undefined) return this.#unknown(header);
    if (peer.localAddress === null && !program.allowsUdp) return beginReply(xid, acceptStatus.noProgram);
    const procedure = header.procedure === 0 ? nullProcedure : program.procedures[header.procedure];
    if (procedure === undefined) return beginReply(xid, acceptStatus.noProcedure);
    const call = { peer, credentials, principal, args, reply: beginReply(xid, acceptStatus.success), storage: null };
    if (procedure.mustRunOnce !== true) return this.#run(program, procedure, call);
    const key = `${peer.address} ${peer.port} ${xid} ${header.procedure} ${credentials?.uid} ${crc32(args.rest)} ${senderOf(principal)}`;
    const atMs = this.#parts.clock.monotonicMs();
    const kept = this.#replies.get(key);
    if (kept !== undefined && atMs - kept.atMs < keptReplyMs) return andThen(kept.text, (text) => new XdrWriter().fixed(text));
    const running = this.#run(program, procedure, call);
    this.#replies.set(key, { atMs, text: andThen(running, (reply) => reply.text()) });
    return running;
  }

  #unknown({ xid, program }: CallHeader): XdrWriter {
    const versions = this.#parts.programs.filter(({ number }) => number === program).map(({ version }) => version);
    if (versions.length === 0) return beginReply(xid, acceptStatus.noProgram);
    return beginReply(xid, acceptStatus.wrongVersion)
      .u32(Math.min(...versions))
      .u32(Math.max(...versions));
  }

  #run(program: Program, procedure: Procedure, call: Call): Awaitable<XdrWriter> {
    const { clock, counts } = this.#parts;
    const statusMark = call.reply.mark - 4;
    const beganMs = clock.monotonicMs();
    let outcome: Awaitable<string>;
    try {
      outcome = procedure.run(call);
    } catch (reason) {
      outcome = this.#fail(procedure, call.reply.rewind(statusMark), reason);
    }
    const end = (status: string): XdrWriter => {
      if (typeof outcome !== "string") this.running.delete(call);
      counts.add(program.name, procedure.name, status, clock.monotonicMs() - beganMs);
      return call.reply;
    };
    if (typeof outcome === "string") return end(outcome);
    this.running.add(call);
    return outcome.then(end, (reason: unknown) => end(this.#fail(procedure, call.reply.rewind(statusMark), reason)));
  }

  #fail({ name }: Procedure, reply: XdrWriter, reason: unknown): string {
    const isGarbage = reason instanceof XdrError;
    if (!isGarbage) this.#parts.logger.error("a procedure failed", { procedure: name, reason: (reason as Error).stack ?? String(reason) });
    reply.u32(isGarbage ? acceptStatus.garbage : acceptStatus.systemError);
    return isGarbage ? "GARBAGE_ARGS" : "SYSTEM_ERR";
  }
}
