/** Connects to a server that was named, or finds another one of its cluster that runs. */
import { CfsError } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import { formatAddress } from "../input/parse.ts";
import type { Address, ServerAddress } from "../input/parse.ts";
import { allOf, serversBeside } from "./mount-servers.ts";

export interface Reaching {
  readonly server: ServerAddress;
  /** With the servers that the certificate knows. */
  readonly cluster: Address & { readonly others?: readonly Address[] };
  /** False: another server is only named in the error. */
  readonly mayAskAny: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

type Parts = Parameters<typeof UnaryClient.open>[0];

const headStartMs = 1_000;
/** A hint is not worth a long wait. */
const hintMs = 1_500;

export async function reachServer(parts: Parts, { server, cluster, mayAskAny, ...options }: Reaching): Promise<UnaryClient> {
  const asked = mayAskAny ? cluster : server;
  try {
    return await UnaryClient.openAny(parts, asked, { ...options, headStartMs });
  } catch (reason) {
    if (!(reason instanceof CfsError) || !["UNREACHABLE", "TIMED_OUT"].includes(reason.code)) throw reason;
    const tried = new Set(allOf({ others: [], ...asked }).map(formatAddress));
    const [first, ...others] = [...(cluster.others ?? []), ...(await serversBeside(server))].filter(
      (one) => !tried.has(formatAddress(one)),
    );
    if (first === undefined) throw reason;
    const signal = mayAskAny ? options.signal : AbortSignal.any([options.signal, AbortSignal.timeout(hintMs)]);
    const client = await UnaryClient.openAny(parts, { ...first, others }, { ...options, signal, headStartMs: headStartMs / 4 }).catch(
      () => null,
    );
    if (client !== null && mayAskAny) return client;
    await client?.close();
    options.signal.throwIfAborted();
    if (client === null) throw reason;
    // Not "repeat it there": the command may be one that stops the server.
    const next = `another server of its cluster answers: cfs admin status --server ${client.peer}`;
    throw new CfsError(reason.code, reason.text, { cause: reason, details: { ...reason.details, next } });
  }
}
