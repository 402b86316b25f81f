/** Calls of the server that has served this page, with the types of the .proto files. */
import type { AdminService, TrustService } from "@cfs/api";
import type { NodeDetails, Refusal } from "@cfs/server";
import { keepPreviousData, useQuery } from "@tanstack/preact-query";
import type { UseQueryResult } from "@tanstack/preact-query";

type Services = AdminService & TrustService;
export type Name = keyof Services;
/** What is left out has the default of protobuf. */
export type RequestOf<N extends Name> = Partial<ReturnType<Services[N]["request"]["decode"]>>;
type MessageOf<N extends Name> = ReturnType<Services[N]["reply"]["decode"]>;
export type ReplyOf<N extends Name> = Services[N]["kind"] extends "unary" ? MessageOf<N> : readonly MessageOf<N>[];
export type Answer<Reply> = UseQueryResult<Reply, CallError>;

export class CallError extends Error {
  /** That of HTTP; 0 when the server has not answered. */
  readonly status: number;
  readonly code: string;
  readonly next: string;

  constructor(status: number, { code, message, next }: Refusal) {
    super(message);
    this.status = status;
    this.code = code;
    this.next = next;
  }
}

export const base = "/dashboard/";
/** The second secret of a sign-in. Unlike a cookie, the storage belongs to this port alone. */
export const proofKey = "cfs-proof";

interface CallOptions {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  /** The request outlasts its page. */
  readonly keepalive?: boolean;
}

/** Bytes go as they are, and any other request as JSON. */
export async function post<Reply>(name: string, request: object, options: CallOptions = {}): Promise<Reply> {
  const { signal, timeoutMs = 20_000, headers, keepalive = false } = options;
  const type = request instanceof Blob ? "application/octet-stream" : "application/json";
  let response: Response;
  let body: unknown;
  try {
    response = await fetch(`${base}api/${name}`, {
      method: "POST",
      keepalive,
      headers: { ...headers, "content-type": type, "x-cfs-proof": localStorage.getItem(proofKey) ?? "" },
      body: request instanceof Blob ? request : JSON.stringify(request),
      // With "no-referrer", some browsers hide the origin, which the server checks.
      referrerPolicy: "strict-origin",
      signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal === undefined ? [] : [signal])]),
    });
    body = await response.json();
  } catch {
    throw new CallError(0, { code: "UNREACHABLE", message: "this server does not answer", next: "" });
  }
  if (!response.ok) throw new CallError(response.status, body as Refusal);
  return body as Reply;
}

/** The server ends a call at the time limit of its definition. This is longer than any of those. */
const silenceMs = 200_000;

/** For a change, and for what else may take long. */
export function call<N extends Name>(name: N, request: RequestOf<N>, signal?: AbortSignal): Promise<ReplyOf<N>> {
  return post(name, request, { timeoutMs: silenceMs, ...(signal && { signal }) });
}

export interface PollOptions<Reply> {
  /** Calls again after so long, while the page is visible. */
  readonly everyMs?: number | ((reply: Reply | undefined) => number);
  readonly timeoutMs?: number;
}

/** The calls whose request has `isPoll`. With it, a large cluster answers from its last reports. */
const knowsPolls: { readonly [N in Name as "isPoll" extends keyof RequestOf<N> ? N : never]: true } = {
  status: true,
  health: true,
  space: true,
  top: true,
  policyShow: true,
  clientList: true,
  workerList: true,
  gatewayList: true,
  encryptionStatus: true,
};

/** Panels that make the same call share it. After a failure, `data` keeps the last reply. */
export function useCall<N extends Name>(name: N, request: RequestOf<N>, options: PollOptions<ReplyOf<N>> = {}): Answer<ReplyOf<N>> {
  const poll = name in knowsPolls ? { ...request, isPoll: true } : request;
  return usePoll([name, request], (signal) => post<ReplyOf<N>>(name, poll, { signal, timeoutMs: options.timeoutMs }), options);
}

/** As `useCall`, for an answer that takes several calls. */
export function usePoll<Reply>(
  key: readonly unknown[],
  ask: (signal: AbortSignal) => Promise<Reply>,
  { everyMs = 3_000 }: PollOptions<Reply>,
): Answer<Reply> {
  return useQuery<Reply, CallError>({
    queryKey: key,
    queryFn: ({ signal }) => ask(signal),
    refetchInterval: ({ state }) => (typeof everyMs === "number" ? everyMs : everyMs(state.data)),
    placeholderData: keepPreviousData,
  });
}

/** Each server answers this at once and by itself, so it also tells whether the server is there. */
export function useNodes(): Answer<ReplyOf<"nodeList">> {
  return useCall("nodeList", {}, { everyMs: 2_000, timeoutMs: 8_000 });
}

export function useStatus(): Answer<ReplyOf<"status">> {
  return useCall("status", {}, { everyMs: 4_000 });
}

export function useHealth(): Answer<ReplyOf<"health">> {
  return useCall("health", {}, { everyMs: 2_000 });
}

/** During an upgrade the coordinator can be older than this page, and lack a part. */
export function detailsOf({ details }: ReplyOf<"status">): Partial<NodeDetails> {
  return details;
}

/** For claims such as "up", which are wrong and not just old once this server is silent. */
export function unlessSilent<Reply>(answer: Answer<Reply>): Answer<Reply> {
  return answer.error?.status === 0 ? ({ ...answer, data: undefined } as Answer<Reply>) : answer;
}
