/**
 * Kerberos, by the GSSAPI library of the system. The first call loads that library. What may wait
 * for a file or for the KDC runs on a thread, and so does the work on a large message.
 */
import { accessSync, constants, statSync } from "node:fs";
import { CfsError, shellWord } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import { OneThread } from "./one-thread.ts";

export interface AcceptedTicket {
  readonly context: GssContext;
  /** Proves to the client that this end has the key of the service. */
  readonly answer: Buffer;
  /** NAME@REALM. */
  readonly principal: string;
  /** By the rules `auth_to_local` of krb5.conf. */
  readonly localName?: string;
  /** Until the end of the ticket, plus the difference that Kerberos allows between clocks. */
  readonly lifetimeSeconds: number;
}

export interface TicketOffer {
  readonly token: Buffer;
  /** Throws unless the answer proves that the server has the key of the service. */
  finish(answer: Uint8Array): GssContext;
}

type Work = [context: object, operation: number, parts: readonly Uint8Array[], signature: Uint8Array];
/** Where a large result goes. */
type Memory = { take(lengthBytes: number): Buffer };
type NativeTicket = Omit<AcceptedTicket, "context"> & { readonly context: object; readonly flags: number };

interface GssAddon {
  gssCheckKeytab(keytab: string, service: string): void;
  gssAccept(keytab: string, service: string, token: Uint8Array, binding: Uint8Array): Promise<NativeTicket>;
  gssBegin(target: string, cache: string | undefined, binding: Uint8Array): Promise<{ readonly initiator: object; readonly token: Buffer }>;
  gssFinish(initiator: object, answer: Uint8Array): object;
  gssRun(...work: Work): Buffer;
  gssRunOnThread(...work: Work): Promise<{ readonly bytes: object; readonly lengthBytes: number }>;
  gssTake(bytes: object, target: Uint8Array): void;
}

/** Why a ticket or a message does not count. */
export const gssFaultTexts = {
  expired: "an expired ticket",
  replayed: "a replayed ticket or call",
  foreign: "a foreign ticket, for which the keytab has no key",
  changed: "a changed message",
  clock: "a ticket from a machine whose clock differs too much",
  binding: "a ticket that was made for another connection",
  invalid: "a token that Kerberos cannot use",
} as const;
export type GssFault = keyof typeof gssFaultTexts;

export class GssError extends CfsError {
  readonly fault: GssFault;
  /** As in RFC 2744. */
  readonly major: number;

  constructor(fault: GssFault, text: string, major: number = 13 << 16) {
    super(fault === "expired" || fault === "clock" ? "KEY_EXPIRED" : "KEY_REJECTED", text);
    this.fault = fault;
    this.major = major;
  }
}

/** The library adds this to the error numbers of RFC 4120, section 7.5.9. */
const minorBase = -1_765_328_384;
const faultByNumber: Readonly<Record<number, GssFault>> = {
  31: "changed",
  32: "expired",
  33: "clock",
  34: "replayed",
  35: "foreign",
  37: "clock",
  41: "changed",
  44: "foreign",
  45: "foreign",
};
const faultByMajor: Readonly<Record<number, GssFault>> = { 4: "binding", 6: "changed", 11: "expired", 12: "expired" };
const flag = { anonymous: 0x40, bound: 0x800 };
const operation = { sign: 0, verify: 1, encrypt: 2, decrypt: 3 };
/** About 0.1 ms of work, which is what a trip to a thread costs. */
const threadBytesMin = 16 << 10;
const nothing = new Uint8Array(1).subarray(1);

let loaded: GssAddon | undefined;

function addon(): GssAddon {
  return (loaded ??= loadAddon() as GssAddon);
}

function fail(reason: unknown): never {
  const [, major, minor, text] = /^(\d+) (-?\d+) (.*)/s.exec((reason as Error).message) ?? [];
  if (text === undefined) throw reason;
  if (major === "0") {
    const next = "install the package libgssapi-krb5-2 (Debian, Ubuntu) or krb5-libs (RHEL, Fedora)";
    throw new CfsError("NOT_SUPPORTED", `Kerberos needs MIT's GSSAPI library: ${text}`, { details: { next } });
  }
  const fault = faultByNumber[Number(minor) - minorBase] ?? faultByMajor[Number(major) >> 16] ?? "invalid";
  // The text can quote names from the token.
  throw new GssError(fault, text.slice(0, 400), Number(major));
}

function checked<Result>(run: () => Result): Result {
  try {
    return run();
  } catch (reason) {
    return fail(reason);
  }
}

/** All methods copy their input before they return, and fail with a `GssError`. */
export class GssContext {
  readonly #native: object;

  constructor(native: object) {
    this.#native = native;
  }

  sign(parts: readonly Uint8Array[]): Buffer | Promise<Buffer> {
    return this.#run(operation.sign, parts, nothing);
  }

  /** The result is empty. */
  verify(message: Uint8Array, signature: Uint8Array): Buffer | Promise<Buffer> {
    return this.#run(operation.verify, [message], signature);
  }

  encrypt(parts: readonly Uint8Array[], memory?: Memory): Buffer | Promise<Buffer> {
    return this.#run(operation.encrypt, parts, nothing, memory);
  }

  decrypt(token: Uint8Array): Buffer | Promise<Buffer> {
    return this.#run(operation.decrypt, [token], nothing);
  }

  #run(number: number, parts: readonly Uint8Array[], signature: Uint8Array, memory?: Memory): Buffer | Promise<Buffer> {
    const work: Work = [this.#native, number, parts.filter(({ length }) => length > 0), signature];
    if (parts.reduce((sum, { length }) => sum + length, 0) < threadBytesMin) return checked(() => addon().gssRun(...work));
    const running = addon().gssRunOnThread(...work);
    return running.then(({ bytes, lengthBytes }) => {
      const result = memory?.take(lengthBytes) ?? Buffer.allocUnsafe(lengthBytes);
      if (lengthBytes > 0) addon().gssTake(bytes, result);
      return result;
    }, fail);
  }
}

/** The keys of one service, such as "nfs", for all hosts that the file has. */
export class Keytab {
  readonly #name: string;
  readonly #service: string;
  readonly #thread = new OneThread();

  /** Throws what is wrong with the file or the library. */
  constructor(path: string, service: string) {
    this.#name = `FILE:${path}`;
    this.#service = service;
    const details = { next: `it must be readable, and have a key of ${service}/HOST; see its keys with: klist -k ${shellWord(path)}` };
    try {
      accessSync(path, constants.R_OK);
      if (!statSync(path).isFile()) throw new Error("it is not a file");
      checked(() => addon().gssCheckKeytab(this.#name, service));
    } catch (cause) {
      if (cause instanceof CfsError && !(cause instanceof GssError)) throw cause;
      const why = cause instanceof GssError ? cause.text : (cause as Error).message;
      throw new CfsError("NO_KEY", `the keytab ${path} cannot be used: ${why}`, { details });
    }
  }

  /** With a `binding`, the client must have made its token for the same bytes. */
  async accept(token: Uint8Array, binding: Uint8Array = nothing): Promise<AcceptedTicket> {
    if (token.length === 0) throw new GssError("invalid", "the token is empty");
    const copy = Uint8Array.from(token);
    const accept = (): Promise<NativeTicket> => addon().gssAccept(this.#name, this.#service, copy, binding).catch(fail);
    const { context, flags, ...ticket } = await this.#thread.run("Kerberos", accept);
    if ((flags & flag.anonymous) !== 0 || ticket.principal.startsWith("WELLKNOWN/ANONYMOUS@"))
      throw new GssError("foreign", "the ticket is anonymous");
    // The library lets a token without any binding pass.
    if (binding.length > 0 && (flags & flag.bound) === 0) throw new GssError("binding", "the token is not bound to this connection");
    return { ...ticket, context: new GssContext(context) };
  }
}

/** `target` is SERVICE@HOST. Without a `cache`, the tickets are those of the user. */
export async function offerTicket(
  target: string,
  { cache, binding = nothing }: { readonly cache?: string | undefined; readonly binding?: Uint8Array },
): Promise<TicketOffer> {
  const { initiator, token } = await addon().gssBegin(target, cache, binding).catch(fail);
  return { token, finish: (answer) => new GssContext(checked(() => addon().gssFinish(initiator, answer))) };
}
