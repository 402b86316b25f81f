/**
 * How a machine gets its certificates: the first one for a token, each further one for the last.
 *
 * The private key is made here and never leaves this machine. A token names the authority of its
 * cluster, so that its secret goes to no other server, whoever answers at the address.
 */
import { X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { callUnary, tokenSecurity } from "@cfs/rpc";
import type { Address, ClientSecurity } from "@cfs/rpc";
import { createRequest, lifetimes } from "@cfs/trust";
import type { JoinToken } from "@cfs/trust";
import type { CertificateReply } from "./generated/messages.ts";
import { trustService } from "./services.ts";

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
  return firstAnswer(addresses, options, async (address) => ({
    ...(await callUnary({ clock, security }, address, trustService.renew, { certificateRequest: request }, options)),
    key,
  }));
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

/** When it should be renewed, and when it ends. Seconds since 1970. */
export function datesOf(certificate: string): { readonly renewSec: number; readonly untilSec: number } {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const [fromSec, untilSec] = [validFrom, validTo].map((date) => Math.floor(Date.parse(date) / 1000)) as [number, number];
  return { renewSec: Math.floor(fromSec + lifetimes.clockSkew + ((untilSec - fromSec - lifetimes.clockSkew) * 2) / 3), untilSec };
}
