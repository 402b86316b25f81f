/**
 * Trades the user's ticket of Kerberos for a short-lived certificate.
 *
 * Invariant: nothing of a reply counts before Kerberos has proven that its sender has the key of
 * the service, and is the owner of the certificate of this connection.
 */
import type { X509Certificate } from "node:crypto";
import { hostname } from "node:os";
import { trustService } from "@cfs/api";
import type { EnrolOptions } from "@cfs/api";
import { CfsError, formatAddress, SteadyClock, systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { GssError, offerTicket } from "@cfs/native";
import { UnaryClient } from "@cfs/rpc";
import type { Address } from "@cfs/rpc";
import { createRequest, CredentialStore, isGrant, kerberosService, ticketBinding, withAddresses } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";

interface Trade {
  readonly servers: readonly Address[];
  /** As `ClientCredentials.kerberosHosts`. */
  readonly hosts: readonly string[];
  /** The new certificate keeps the id of the one that is of the server's cluster, if it can. */
  readonly earlier: readonly ClientCredentials[];
  readonly isRenewal: boolean;
}

export interface TicketPlan extends Pick<Trade, "servers" | "hosts"> {
  readonly home: string;
  readonly signal: AbortSignal;
}

const timeoutMs = 10_000;

export async function enrolByTicket({ home, signal, ...plan }: TicketPlan): Promise<void> {
  using clock = new SteadyClock(systemClock());
  const store = new CredentialStore(home);
  store.save(await trade(clock, { ...plan, earlier: store.all(), isRenewal: false }, { timeoutMs, signal }));
}

export async function renewByTicket(
  clock: Clock,
  servers: readonly Address[],
  last: ClientCredentials,
  options: EnrolOptions,
): Promise<ClientCredentials> {
  try {
    return await trade(clock, { servers, hosts: last.kerberosHosts ?? [], earlier: [last], isRenewal: true }, options);
  } catch (cause) {
    // The sender of an error has proven nothing. It must not make a mount give up its changes.
    if (!(cause instanceof CfsError) || !cause.code.startsWith("KEY_")) throw cause;
    throw new CfsError("KEY_EXPIRED", cause.text, { details: cause.details });
  }
}

async function trade(clock: Clock, wish: Trade, options: EnrolOptions): Promise<ClientCredentials> {
  let failure: CfsError | null = null;
  for (const server of wish.servers) {
    try {
      return await tradeAt(clock, server, wish, options);
    } catch (reason) {
      options.signal?.throwIfAborted();
      // The answer of a server says more than the silence of another.
      if (failure === null || failure.code === "UNREACHABLE" || failure.code === "TIMED_OUT") failure = CfsError.from(reason);
      if (failure.code === "NO_KEY" && wish.hosts.length === 1) break;
    }
  }
  throw failure ?? new CfsError("UNREACHABLE", "no server is known that could take a ticket");
}

async function tradeAt(
  clock: Clock,
  server: Address,
  { hosts, earlier, isRenewal }: Trade,
  options: EnrolOptions,
): Promise<ClientCredentials> {
  const chain: X509Certificate[] = [];
  await using client = await UnaryClient.open(
    { clock, security: { credentials: null, check: (all) => void chain.push(...all) } },
    server,
    options,
  );
  const [shown] = chain;
  if (shown === undefined) throw new CfsError("KEY_REJECTED", "the server shows no certificate");
  const isOfServer = ({ clusterId }: { readonly clusterId: string }): boolean =>
    shown.subjectAltName?.startsWith(`URI:cfs://${clusterId}/node/`) === true;
  const last = earlier.find(isOfServer);
  if (isRenewal && last === undefined) throw new CfsError("UNREACHABLE", `${client.peer} is a server of another cluster`);
  // Only a new token would bring that certificate back, and it may be the only administrator's.
  if (last !== undefined && last.kerberosHosts === undefined) {
    const next = `mount without --kerberos; or use another HOME; or delete ~/.cfs/${last.clusterId}/credentials.json`;
    throw new CfsError("EXISTS", "this user has a certificate of the cluster that needs no ticket", { details: { next } });
  }
  const host = hosts.includes(server.host) ? server.host : hosts[0];
  const { key, request: certificateRequest } = await createRequest();
  const binding = ticketBinding(shown, certificateRequest);
  const offer = await offerTicket(`${kerberosService}@${host}`, { binding }).catch((reason: unknown) => {
    if (!(reason instanceof GssError)) throw reason;
    const next =
      "run kinit; if the principal of the server has another host, name it: --kerberos-host HOST, or kerberos_host=HOST in fstab";
    throw new CfsError("NO_KEY", `this user gets no ticket for ${kerberosService}/${host}: ${reason.text}`, { details: { next } });
  });
  const request = { token: offer.token, name: hostname(), certificateRequest, id: last?.id ?? "", isRenewal };
  const { issued, answer, signature } = await client.call(trustService.enrolByTicket, request, options);
  const unproven = `${client.peer} has not proven that it is ${kerberosService}/${host}`;
  try {
    await offer.finish(answer).verify(binding, signature);
  } catch (reason) {
    throw new CfsError("KEY_REJECTED", `${unproven}: ${CfsError.from(reason).text}`);
  }
  if (issued === null || !/^[0-9a-f]{32}$/.test(issued.clusterId) || !isOfServer(issued))
    throw new CfsError("CORRUPT", `${client.peer} has sent no certificate of its own cluster`);
  const { clusterId, id, grants, authorities, certificate } = issued;
  const addresses = withAddresses(last?.addresses ?? [], [formatAddress(server), ...issued.addresses]);
  return { clusterId, id, grants: grants.filter(isGrant), addresses, authorities, key, certificate, kerberosHosts: hosts };
}
