/**
 * RPCSEC_GSS (RFC 2203): makes a context from a ticket, checks each call, and protects its reply.
 *
 * Invariant: a procedure runs only for a call whose header has the signature of a living context,
 * and whose sequence number is new. A client whose context is gone makes another one by itself.
 */
import { CfsError, readMembership, RecentMap } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { accountIds, GssError } from "@cfs/native";
import type { AcceptedTicket, GssContext, Keytab } from "@cfs/native";
import type { GssLayer, Peer, Serve } from "../rpc/dispatcher.ts";
import { acceptStatus, authDenial, authStatus, beginReply, beginSignedReply, gssStep, replyHeadBytes } from "../rpc/message-format.ts";
import type { CallHeader, Credentials, GssCredential } from "../rpc/message-format.ts";
import type { RecordMemory } from "../rpc/record-format.ts";
import { XdrError } from "../rpc/xdr-format.ts";
import type { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import { accountMs, Accounts } from "./accounts.ts";
import { openBody, sealBody, wordOf } from "./protected-body.ts";
import { flavors } from "./flavors.ts";
import { openKeytab } from "./kerberos-config.ts";
import type { KerberosConfig } from "./kerberos-config.ts";
import type { KerberosRefusals } from "./refusals.ts";
import { SequenceWindow, windowSize } from "./sequence-window.ts";

export interface GssAcceptorParts {
  readonly refusals: KerberosRefusals;
  readonly clock: Pick<Clock, "wallTime" | "monotonicMs">;
  readonly random: Pick<Random, "bytes">;
  readonly logger: Logger;
  readonly pool: RecordMemory;
}

interface Login {
  readonly ticket: AcceptedTicket;
  readonly window: SequenceWindow;
  readonly untilSec: number;
  user: Credentials;
  userAtMs: number;
}

const contextsMax = 16_384;
/** A ticket of Active Directory lists the groups of its user, in up to 48,000 bytes. */
const tokenBytesMax = 64 << 10;
const sequenceEnd = 0x8000_0000;

export class GssAcceptor implements GssLayer {
  readonly #parts: GssAcceptorParts & { readonly keytab: Keytab; readonly accounts: Accounts };
  readonly #logins = new RecentMap<string, Login>(contextsMax);

  constructor(parts: GssAcceptorParts, config: KerberosConfig) {
    const accounts = new Accounts({ ...parts, lookUp: accountIds, domain: readMembership() }, config.users);
    this.#parts = { ...parts, keytab: openKeytab(config), accounts };
  }

  get refusalCounts(): Readonly<Record<string, number>> {
    return this.#parts.refusals.counts;
  }

  /**
   * Rejects if the call must get no reply. That ends the connection, so an honest client sends the
   * call again, with a new number.
   */
  async answer({ xid, procedure }: CallHeader, gss: GssCredential, args: XdrReader, peer: Peer, serve: Serve): Promise<XdrWriter> {
    const { step, sequence, handle } = gss;
    if (step !== gssStep.data && procedure !== 0) return authDenial(xid, authStatus.badCredential);
    if (step === gssStep.begin) return this.#begin(xid, args, peer);
    const flavor = flavors[gss.service] ?? "sys";
    // Kerberos needs no second step.
    if (step === gssStep.goOn || flavor === "sys") return authDenial(xid, authStatus.badCredential);
    const login = this.#logins.get(handle);
    if (login === undefined) return authDenial(xid, authStatus.noContext);
    const problem = await this.#checkHeader(login, gss, peer);
    if (problem !== null) return authDenial(xid, problem);
    const { context, principal: name } = login.ticket;
    const reply = await signedReply(xid, context, sequence);
    if (step === gssStep.destroy) {
      this.#logins.delete(handle);
      return reply.u32(acceptStatus.success);
    }
    const protection = { context, flavor, sequence, pool: this.#parts.pool };
    const body = await openBody(protection, args).catch((reason: unknown) => this.#changed(reason, login, peer));
    if (body === null) return reply.u32(acceptStatus.garbage);
    const principal = { name, flavor, accounts: this.#parts.accounts };
    const plain = await serve(body, this.#userOf(login), principal);
    const status = plain.wordAt(replyHeadBytes - 4);
    reply.u32(status);
    return status === acceptStatus.success ? sealBody(protection, reply, plain, replyHeadBytes) : reply.fixed(plain.text(replyHeadBytes));
  }

  async #begin(xid: number, args: XdrReader, { address: client }: Peer): Promise<XdrWriter> {
    const { keytab, accounts, refusals, clock, random, logger } = this.#parts;
    try {
      const ticket = await keytab.accept(args.bytes(tokenBytesMax));
      const untilSec = clock.wallTime().sec + ticket.lifetimeSeconds;
      const user = await accounts.userOf(ticket);
      const handle = String.fromCharCode(...random.bytes(new Uint8Array(16)));
      this.#logins.set(handle, { ticket, untilSec, user, userAtMs: clock.monotonicMs(), window: new SequenceWindow() });
      logger.info("a principal has logged in", { client, principal: ticket.principal, uid: user.uid, gid: user.gid });
      const reply = await signedReply(xid, ticket.context, windowSize);
      return reply.u32(acceptStatus.success).string(handle).u32(0).u32(0).u32(windowSize).string(ticket.answer.toString("latin1"));
    } catch (reason) {
      const error = reason instanceof XdrError ? new GssError("invalid", reason.message) : reason;
      if (!(error instanceof GssError)) {
        logger.error("a ticket cannot be checked", { client, reason: CfsError.from(error).text });
        return beginReply(xid, acceptStatus.systemError);
      }
      refusals.add(error.fault, { client, reason: error.text });
      return beginReply(xid, acceptStatus.success).string("").u32(error.major).u32(0).u32(0).string("");
    }
  }

  /** Returns the status that denies the call, or null. */
  async #checkHeader(login: Login, { step, handle, sequence, signed, signature }: GssCredential, peer: Peer): Promise<number | null> {
    const { refusals, clock } = this.#parts;
    const { context, principal } = login.ticket;
    try {
      await context.verify(signed, signature);
    } catch (reason) {
      this.#changed(reason, login, peer);
      return authStatus.noContext;
    }
    const hasEnded = step === gssStep.data && clock.wallTime().sec >= login.untilSec;
    if (hasEnded) refusals.add("expired", { client: peer.address, principal });
    if (hasEnded || sequence >= sequenceEnd) {
      this.#logins.delete(handle);
      return authStatus.endedContext;
    }
    if (login.window.admit(sequence)) return null;
    refusals.add("replayed", { client: peer.address, principal, sequence });
    throw new GssError("replayed", `the call ${sequence} is not new`);
  }

  #changed(reason: unknown, { ticket }: Login, { address }: Peer): null {
    if (!(reason instanceof GssError || reason instanceof XdrError)) throw reason;
    this.#parts.refusals.add("changed", { client: address, principal: ticket.principal, reason: reason.message });
    return null;
  }

  /** A context lives for hours, and its user may leave a group meanwhile. */
  #userOf(login: Login): Credentials {
    const { accounts, clock, logger } = this.#parts;
    if (clock.monotonicMs() - login.userAtMs > accountMs) {
      login.userAtMs = clock.monotonicMs();
      accounts.userOf(login.ticket).then(
        (user) => (login.user = user),
        (reason: unknown) => logger.warn("a user keeps its earlier groups", { principal: login.ticket.principal, reason: String(reason) }),
      );
    }
    return login.user;
  }
}

async function signedReply(xid: number, context: GssContext, number: number): Promise<XdrWriter> {
  return beginSignedReply(xid, (await context.sign(wordOf(number))).toString("latin1"));
}
