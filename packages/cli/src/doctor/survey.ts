/**
 * Asks each server of a cluster directly, once, for the checks of servers, clocks and versions.
 * Unlike other commands it renews no certificate, because that would change something.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { adminService, type NodeListReply, type StatusReply } from "@cfs/api";
import { chooseCertificate, isOfOtherCluster, noCertificateFits } from "@cfs/client";
import { CfsError, type Clock, inParallel, SteadyClock, systemClock } from "@cfs/core";
import { clusterSecurity, UnaryClient } from "@cfs/rpc";
import { type ClientCredentials, isLoopback, validityOf } from "@cfs/trust";
import { certificateHomes } from "../admin/certificate-home.ts";
import { type Address, formatAddress, parseAddress, type ServerAddress } from "../input/parse.ts";

export interface Answer {
  readonly address: string;
  /** Null when it has failed, or was not asked for lack of a certificate. */
  readonly reply: NodeListReply | null;
  readonly failure: CfsError | null;
  /** By at least so much its clock is ahead; null when that is not known. */
  readonly offsetMs: number | null;
}

export interface Survey {
  readonly certificate: "good" | "ended" | "none";
  readonly answers: readonly Answer[];
  /** Null when no server has answered. */
  readonly status: StatusReply | CfsError | null;
}

const timeoutMs = 5_000;
/** A server waits some seconds for a coordinator before it says that there is none. */
const statusTimeoutMs = 15_000;
const askedAtOnce = 32;

/** An error if the cluster that answers is none of those that this user has certificates of. */
async function credentialsFor(clock: Clock, server: ServerAddress, signal: AbortSignal): Promise<ClientCredentials | CfsError | null> {
  try {
    return (await chooseCertificate(clock, certificateHomes("admin"), server, { timeoutMs, signal }))?.credentials ?? null;
  } catch (reason) {
    signal.throwIfAborted();
    const error = CfsError.from(reason);
    if (isOfOtherCluster(error)) return error;
    if (["KEY_REJECTED", "UNREACHABLE", "TIMED_OUT"].includes(error.code)) return null;
    throw reason;
  }
}

/** Only whether the port takes a connection. */
async function knock(address: Address, signal: AbortSignal): Promise<Answer> {
  const socket = connect(address);
  const silent = { address: formatAddress(address), reply: null, offsetMs: null };
  try {
    await once(socket, "connect", { signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]) });
    return { ...silent, failure: null };
  } catch (reason) {
    signal.throwIfAborted();
    const { name, code = "" } = reason as NodeJS.ErrnoException;
    return { ...silent, failure: new CfsError("UNREACHABLE", name === "AbortError" ? "no answer in time" : code) };
  } finally {
    socket.destroy();
  }
}

async function ask(parts: Parameters<typeof UnaryClient.open>[0], address: Address, signal: AbortSignal): Promise<Answer> {
  try {
    await using client = await UnaryClient.open(parts, address, { timeoutMs, signal });
    const sentMs = Date.now();
    const reply = await client.call(adminService.nodeList, {}, { timeoutMs, signal });
    // The server has read its clock at some moment during the call.
    const offsetMs = reply.nowMs - Math.min(Math.max(reply.nowMs, sentMs), Date.now());
    return { address: formatAddress(address), reply, failure: null, offsetMs: reply.nowMs === 0 ? null : offsetMs };
  } catch (reason) {
    signal.throwIfAborted();
    const failure = isOfOtherCluster(reason) ? noCertificateFits(certificateHomes("admin"), address) : CfsError.from(reason);
    return { address: formatAddress(address), reply: null, failure, offsetMs: null };
  }
}

async function askAll(addresses: readonly Address[], one: (address: Address) => Promise<Answer>): Promise<Answer[]> {
  const answers: Answer[] = [];
  await inParallel([...addresses.entries()], askedAtOnce, async ([index, address]) => {
    answers[index] = await one(address);
  });
  return answers;
}

export async function surveyServers({ others, ...first }: ServerAddress, signal: AbortSignal): Promise<Survey> {
  const named = [first, ...others];
  using clock = new SteadyClock(systemClock());
  const credentials = await credentialsFor(clock, { ...first, others }, signal);
  if (credentials instanceof CfsError)
    return {
      certificate: "good",
      answers: [{ address: formatAddress(first), reply: null, failure: credentials, offsetMs: null }],
      status: null,
    };
  const hasEnded = credentials !== null && validityOf(credentials.certificate).untilSec * 1000 <= Date.now();
  if (hasEnded || (credentials === null && !isLoopback(first.host)))
    return { certificate: hasEnded ? "ended" : "none", answers: await askAll(named, (one) => knock(one, signal)), status: null };
  const parts = { clock, security: credentials === null ? null : clusterSecurity(clock, credentials.clusterId, credentials) };
  const seeds = await askAll(named, (one) => ask(parts, one, signal));
  if (credentials === null && seeds.some(({ failure }) => failure?.text.includes("needs a certificate") === true))
    return { certificate: "none", answers: await askAll(named, (one) => knock(one, signal)), status: null };
  const seed = seeds.find(({ reply }) => reply !== null);
  if (seed === undefined || seed.reply === null) return { certificate: "good", answers: seeds, status: null };
  // Mounts and servers use the addresses that the cluster has, whatever was named here.
  const listed = seed.reply.nodes.map(({ address }) => parseAddress(address));
  const answers = await askAll(
    listed,
    async (one) => seeds.find(({ address }) => address === formatAddress(one)) ?? ask(parts, one, signal),
  );
  answers.push(...seeds.filter((one) => one.failure !== null && !answers.includes(one)));
  try {
    await using client = await UnaryClient.open(parts, parseAddress(seed.address), { timeoutMs, signal });
    return { certificate: "good", answers, status: await client.call(adminService.status, {}, { timeoutMs: statusTimeoutMs, signal }) };
  } catch (reason) {
    signal.throwIfAborted();
    return { certificate: "good", answers, status: CfsError.from(reason) };
  }
}
