/**
 * Admin calls that only the coordinator can answer: they go there from any node, so people may
 * ask any.
 */
import { adminCallNames, adminCalls, adminService, nodeCalls } from "@cfs/api";
import type { AdminService } from "@cfs/api";
import { CfsError, isDefect, pause, stretchOf } from "@cfs/core";
import type { NodeCallsParts } from "@cfs/drives";
import type { Replicas } from "@cfs/engine";
import { isPassing } from "@cfs/engine";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { CallContext, Handlers, ServerStreamMethod, UnaryMethod } from "@cfs/rpc";
import { Interruption, lastingJob } from "./lasting-job.ts";
import type { NodeCard } from "./node-book.ts";
import type { PeerLinks } from "./peers/peer-links.ts";

/** What each node answers for itself. */
export type OwnCalls = Pick<Handlers<AdminService>, keyof typeof nodeCalls>;
/** What the coordinator answers for all. */
export type ServingCalls = Omit<Handlers<AdminService>, keyof OwnCalls>;

export interface ServingCallsParts extends NodeCallsParts {
  readonly replicas: Pick<Replicas, "leader" | "self" | "changed" | "voters">;
  readonly isUp: (node: number) => boolean;
  /** Why this node, as the coordinator, cannot begin an epoch; empty when nothing is known. */
  readonly problem: () => string;
  /** Why the first shard does not work although a majority runs. */
  readonly obstacle?: () => { readonly text: string; readonly advice: string } | null;
  /** Counts a call that a new epoch would interrupt. */
  readonly onBusy: (change: number) => void;
  /** Null unless this node coordinates. */
  readonly serving: () => ServingCalls | null;
}

const connectTimeoutMs = 2_000;
/** Beyond what any command waits for; the caller's own deadline ends the call before. */
const callTimeoutMs = 300_000;
const enterTimeoutMs = 10_000;
/** After the loss of a node another one serves within this. */
const patienceMs = 3_000;
const lookMs = 100;
const attemptsMax = 5;
/** Another node can leave a roster so much earlier than the coordinator. */
const noticeMs = 1_000;

type AnyCall = (request: unknown, context: CallContext) => Promise<unknown> | AsyncIterable<unknown>;

/** Where a call goes: to the handlers of this node, or to another node. */
type Target = { readonly own: ServingCalls } | { readonly client: UnaryClient; readonly leader: number };

/**
 * Who took the last one for the coordinator looks again: it may be lost, and another one about
 * to serve.
 */
async function targetOf(
  { replicas, clock, security, addressOf: find, serving, isUp, problem, obstacle }: ServingCallsParts,
  context: CallContext,
): Promise<Target> {
  const { signal, isForwarded } = context;
  const untilMs = clock.monotonicMs() + patienceMs;
  let failure: unknown = null;
  while (!signal.aborted && clock.monotonicMs() < untilMs + (replicas.leader === replicas.self && problem() === "" ? patienceMs : 0)) {
    const own = serving();
    if (own !== null) return { own };
    const { leader } = replicas;
    // The sender took this node for the coordinator.
    const address = leader === 0 || leader === replicas.self || isForwarded ? null : find(leader);
    try {
      if (address !== null)
        return {
          leader,
          client: await UnaryClient.open({ clock, security: security() }, addressOf(address), { timeoutMs: connectTimeoutMs, signal }),
        };
    } catch (reason) {
      failure = reason;
    }
    await replicas.changed(lookMs);
  }
  const found = obstacle?.();
  if (found)
    throw new CfsError("UNREACHABLE", `no node serves this file system at the moment: ${found.text}`, { details: { next: found.advice } });
  const lost = lostMajority(replicas.voters, isUp);
  const why = lost ?? (problem() || "one is about to take over");
  throw new CfsError("UNREACHABLE", `no node serves this file system at the moment: ${why}`, {
    cause: failure,
    details: {
      next: `${lost === null ? "try again" : "start them, or repair the network (if they are lost for good: docs/operating/disasters.md)"}; see: cfs admin node list`,
    },
  });
}

/** Says who is missing if too few voters answer. Null otherwise, so also during a fail-over. */
export function lostMajority(voters: readonly number[], isUp: (node: number) => boolean): string | null {
  const down = voters.filter((node) => !isUp(node));
  if (down.length === 0 || 2 * down.length < voters.length) return null;
  return `it takes a majority of the servers ${voters.join(", ")}, and ${down.join(", ")} cannot be reached`;
}

async function* passOn<Request, Reply>(
  open: UnaryClient,
  method: UnaryMethod<Request, Reply> | ServerStreamMethod<Request, Reply>,
  request: Request,
  { signal, identity }: CallContext,
): AsyncGenerator<Reply, void, void> {
  await using client = open;
  const options = { timeoutMs: callTimeoutMs, signal, isForwarded: true, forwardedGrants: identity?.grants ?? [] };
  if (method.kind === "unary") yield await client.call(method, request, options);
  else yield* client.stream(method, request, { ...options, timeoutMs: Number.POSITIVE_INFINITY });
}

/** A coordinator that is frozen or cut off would never end the call that it was passed. */
async function* whileItLeads(
  { replicas, clock }: ServingCallsParts,
  leader: number,
  signal: AbortSignal,
  call: (signal: AbortSignal) => AsyncIterable<unknown>,
): AsyncGenerator<unknown, void, void> {
  const replaced = new AbortController();
  const look = (): void => {
    if (replicas.leader !== leader && replicas.leader !== 0) replaced.abort();
    else cancel = clock.after(noticeMs, look);
  };
  let cancel = clock.after(noticeMs, look);
  try {
    yield* call(AbortSignal.any([signal, replaced.signal]));
  } catch (reason) {
    const isBroken = reason instanceof CfsError && reason.code === "UNREACHABLE";
    const untilMs = clock.monotonicMs() + (isBroken ? 2 * patienceMs * stretchOf(clock) : isPassing(reason) ? noticeMs : 0);
    while (!signal.aborted && replicas.leader === leader && clock.monotonicMs() < untilMs) await pause(clock, lookMs);
    // UNREACHABLE may also be its answer about a third server, so only an election proves the loss.
    const isLost = !isDefect(reason) && (replicas.leader !== leader || replaced.signal.aborted);
    throw isLost ? new Interruption(reason) : reason;
  } finally {
    cancel();
  }
}

/**
 * Has the coordinator enter this one in the tables; `links` has nodes that may know which it
 * is.
 */
export async function enterBy(parts: ServingCallsParts, card: NodeCard, links: Pick<PeerLinks, "peers" | "addressOf">): Promise<void> {
  const { driveIds, labels, address, id: nodeId } = card;
  const signal = AbortSignal.timeout(enterTimeoutMs);
  const own = parts.serving();
  const request = { nodeId, address, labels, driveIds };
  if (own !== null) {
    await own.nodeJoin(request, { signal, peer: address, isForwarded: false, identity: null });
    return;
  }
  const { leader } = parts.replicas;
  const addresses = [leader, ...links.peers].flatMap((node) => (node === 0 ? [] : (parts.addressOf(node) ?? [])));
  const [target] = addresses;
  if (target === undefined) throw new CfsError("UNREACHABLE", "no other node has been heard of yet");
  await using client = await UnaryClient.open({ clock: parts.clock, security: parts.security() }, addressOf(target), {
    timeoutMs: connectTimeoutMs,
    signal,
  });
  await client.call(adminService.nodeJoin, request, { timeoutMs: enterTimeoutMs, signal });
}

/** Whether the roster of a call that has failed is over. Parts that close fail with any code. */
async function isInterrupted({ serving, clock }: ServingCallsParts, own: ServingCalls, reason: unknown): Promise<boolean> {
  const untilMs = clock.monotonicMs() + (isPassing(reason) ? noticeMs : 0);
  while (serving() === own && clock.monotonicMs() < untilMs) await pause(clock, lookMs);
  return serving() !== own && !isDefect(reason);
}

/** Handlers for all methods: those of this node, and others wherever they can be answered. */
export function callsOfNode(parts: ServingCallsParts, own: OwnCalls): Handlers<AdminService> {
  const routed = adminCallNames.map((name) => {
    if (name in nodeCalls) return [name, own[name as keyof OwnCalls]];
    const method: UnaryMethod<unknown, unknown> | ServerStreamMethod<unknown, unknown> = adminService[name];
    const { isPolled = false, isRepeatable = false, isResumable = false, isJob = false } = adminCalls[name];
    const answers = async function* (request: unknown, context: CallContext): AsyncGenerator<unknown, void, void> {
      let failure: unknown = null;
      for (let attempt = 1; ; attempt++) {
        const target = await targetOf(parts, context);
        if ("client" in target && attempt > 1 && isResumable) {
          await target.client[Symbol.asyncDispose]();
          throw failure;
        }
        if ("client" in target) {
          const passed = (signal: AbortSignal): AsyncIterable<unknown, void> =>
            passOn(target.client, method, request, { ...context, signal });
          return yield* isJob ? whileItLeads(parts, target.leader, context.signal, passed) : passed(context.signal);
        }
        const setBusy = busySwitch(parts);
        setBusy(!isPolled);
        try {
          const answer = (target.own as unknown as Readonly<Record<string, AnyCall>>)[name]?.(request, context);
          if (method.kind === "unary") yield await (answer as Promise<unknown>);
          else yield* isJob ? busyInForeground(answer as AsyncIterable<object>, setBusy) : (answer as AsyncIterable<unknown>);
          return;
        } catch (reason) {
          if (isJob && (await isInterrupted(parts, target.own, reason))) throw new Interruption(reason);
          if (!(isRepeatable || isResumable) || attempt === attemptsMax || !(await isInterrupted(parts, target.own, reason))) throw reason;
          failure = reason;
        } finally {
          setBusy(false);
        }
      }
    };
    const lasting = (request: unknown, context: CallContext): AsyncIterable<unknown> => {
      if (!isJob) return answers(request, context);
      // A call is forwarded only once, so a former coordinator gives it back to the asked node.
      const mayGoOn = (): boolean => !context.signal.aborted && (!context.isForwarded || parts.replicas.leader === parts.replicas.self);
      return lastingJob({ clock: parts.clock, mayGoOn }, request as object, (resumed) => answers(resumed, context));
    };
    const unary = async (request: unknown, context: CallContext): Promise<unknown> => {
      for await (const reply of lasting(request, context)) return reply;
      throw new CfsError("UNREACHABLE", `${name} ended without a reply`);
    };
    return [name, method.kind === "unary" ? unary : lasting];
  });
  return Object.fromEntries(routed) as Handlers<AdminService>;
}

function busySwitch({ onBusy }: Pick<ServingCallsParts, "onBusy">): (isBusy: boolean) => void {
  let count = 0;
  return (isBusy) => {
    onBusy(Number(isBusy) - count);
    count = Number(isBusy);
  };
}

/** A phase that outlives a roster may take days, and must not keep shards from moving. */
async function* busyInForeground(replies: AsyncIterable<object>, setBusy: (isBusy: boolean) => void): AsyncGenerator<object, void, void> {
  for await (const reply of replies) {
    setBusy((reply as { readonly isInBackground?: boolean }).isInBackground !== true);
    yield reply;
  }
}
