/**
 * How a machine gets its certificates: the first one for a token, each further one for the last.
 *
 * The private key is made here and never leaves this machine. A token names the authority of its
 * cluster, so that its secret goes to no other server, whoever answers at the address.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { callUnary, firstToConnect, tokenSecurity, UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity } from "@cfs/rpc";
import { createRequest } from "@cfs/trust";
import type { JoinToken } from "@cfs/trust";
import type { CertificateReply } from "./generated/messages.ts";
import { trustService } from "./services.ts";

/** An address that its server has left must not hold up a renewal. */
const headStartMs = 300;
const nextServerMs = 3_000;

export interface EnrolParts {
  readonly clock: Clock;
}

export interface EnrolOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** What the cluster answered, and the key that belongs to it. */
export interface NewCertificate extends CertificateReply {
  readonly key: string;
}

/** `id`: of a node; null for a client, which the cluster names. */
export async function enrol(
  { clock }: EnrolParts,
  address: Address,
  token: JoinToken,
  who: { readonly name: string; readonly id: string | null },
  options: EnrolOptions,
): Promise<NewCertificate> {
  const { key, request } = await createRequest();
  const reply = await callUnary(
    { clock, security: tokenSecurity(clock, token) },
    address,
    trustService.enrol,
    {
      secret: token.secret,
      role: token.role === "node" ? "ROLE_NODE" : "ROLE_CLIENT",
      name: who.name,
      certificateRequest: request,
      id: who.id ?? "",
      voucher: token.voucher ?? new Uint8Array(),
    },
    options,
  );
  return { ...reply, key };
}

/**
 * Asks one server after the other, because some are gone or cannot issue certificates. `security`:
 * with the last certificate, whose time may be over.
 */
export async function renew(
  { clock }: EnrolParts,
  addresses: readonly Address[],
  security: ClientSecurity,
  options: EnrolOptions,
): Promise<NewCertificate> {
  const { key, request } = await createRequest();
  let refusal: CfsError | null = null;
  for (let ways = addresses; ways.length > 0;) {
    const timeoutMs = refusal === null ? options.timeoutMs : Math.min(options.timeoutMs, nextServerMs);
    const connect = async (address: Address, won: AbortSignal): Promise<{ address: Address; client: UnaryClient }> => {
      const signal = options.signal === undefined ? won : AbortSignal.any([won, options.signal]);
      return { address, client: await UnaryClient.open({ clock, security }, address, { timeoutMs, signal }) };
    };
    const [first] = await Promise.allSettled([
      firstToConnect(clock, { ways, headStartMs, connect, discard: ({ client }) => client.close() }),
    ]);
    // The answer of a server says more than the silence of another.
    if (first.status === "rejected") throw refusal ?? first.reason;
    try {
      await using client = first.value.client;
      return { ...(await client.call(trustService.renew, { certificateRequest: request }, options)), key };
    } catch (reason) {
      options.signal?.throwIfAborted();
      const failure = CfsError.from(reason);
      if (failure.code === "KEY_REVOKED") throw failure;
      refusal ??= failure;
      ways = ways.filter((way) => way !== first.value.address);
    }
  }
  throw refusal ?? new CfsError("UNREACHABLE", "no server is known that could renew the certificate");
}

/** The certificate from the first of these servers that gives one. */
export async function firstAnswer<Answer>(
  addresses: readonly Address[],
  options: EnrolOptions,
  ask: (address: Address) => Promise<Answer>,
): Promise<Answer> {
  let failure: CfsError | null = null;
  for (const address of addresses) {
    try {
      return await ask(address);
    } catch (reason) {
      options.signal?.throwIfAborted();
      // The answer of a server says more than the silence of another.
      if (failure === null || failure.code === "UNREACHABLE" || failure.code === "TIMED_OUT") failure = CfsError.from(reason);
    }
  }
  throw failure ?? new CfsError("UNREACHABLE", "no server is known that could renew the certificate");
}
