/**
 * One request to a service outside the cluster. It is limited in time and size, follows no
 * redirection, and avoids link-local addresses.
 */
import { request as httpRequest } from "node:http";
import { Agent, request as httpsRequest } from "node:https";
import { createSecureContext, getCACertificates } from "node:tls";
import type { SecureContext } from "node:tls";
import { CfsError, proxyEnvOf } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { allowedLookup, linkLocalRefusal } from "./link-local.ts";

export { allowedLookup, linkLocalRefusal };

export interface OutsideRequest {
  /** Who gets it, such as "an issuer". */
  readonly what: string;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** PEM. Empty: the authorities of the machine. */
  readonly ca: string;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface OutsideAnswer {
  readonly status: number;
  readonly type: string;
  readonly text: string;
}

const documentBytesMax = 262_144;

interface Way {
  readonly agent: Agent | false;
  /** From now on the request may have been sent. */
  isOpen: boolean;
}

/** Reading the authorities takes longer than a request. */
let machineTrust: SecureContext | undefined;

export function trustIn(ca: string): SecureContext {
  if (ca !== "") return createSecureContext({ ca, allowPartialTrustChain: true });
  // Node by itself knows only the public authorities that it was built with.
  return (machineTrust ??= createSecureContext({ ca: [...new Set([...getCACertificates(), ...getCACertificates("system")])] }));
}

/**
 * It goes by HTTPS_PROXY. A proxy that was set for a bucket may not reach a service in the house.
 */
export async function fetchOutside(clock: Pick<Clock, "after">, url: URL, request: OutsideRequest): Promise<OutsideAnswer> {
  const refusal = linkLocalRefusal(request.what, url.hostname);
  if (refusal !== null) throw refusal;
  const direct = (): Promise<OutsideAnswer> => send(clock, url, request, { agent: false, isOpen: false });
  const proxyEnv = url.protocol === "https:" ? proxyEnvOf(process.env) : null;
  if (proxyEnv === null) return direct();
  let way: Way | undefined;
  try {
    way = { agent: new Agent({ proxyEnv, timeout: request.timeoutMs }), isOpen: false };
    return await send(clock, url, request, way);
  } catch (reason) {
    if (way?.isOpen === true) throw reason;
    // The message of Node would show the password of the proxy.
    const { code, statusCode } = reason as { readonly code?: string; readonly statusCode?: number };
    return await direct().catch((cause: unknown) => {
      const text = `${url.origin} fails by HTTPS_PROXY (${statusCode ?? code}), and without it: ${(cause as Error).message}`;
      throw new CfsError("UNREACHABLE", text);
    });
  }
}

function send(
  clock: Pick<Clock, "after">,
  url: URL,
  { what, timeoutMs, ca, body, ...sent }: OutsideRequest,
  way: Way,
): Promise<OutsideAnswer> {
  return new Promise((resolve, reject) => {
    const trust = url.protocol === "https:" && { secureContext: trustIn(ca) };
    const options = { ...sent, ...trust, agent: way.agent, lookup: allowedLookup(what) };
    const fail = (why: string): void => {
      reject(new CfsError("UNREACHABLE", `${url.origin} ${why}`));
      request.destroy();
    };
    const request = (url.protocol === "https:" ? httpsRequest : httpRequest)(url, options, (response) => {
      const chunks: Buffer[] = [];
      const head = { status: response.statusCode ?? 0, type: response.headers["content-type"] ?? "" };
      let sizeBytes = 0;
      response.on("error", reject).on("end", () => resolve({ ...head, text: Buffer.concat(chunks).toString() }));
      response.on("data", (chunk: Buffer) => {
        sizeBytes += chunk.length;
        if (sizeBytes > documentBytesMax) fail(`sends more than ${documentBytesMax} bytes`);
        else chunks.push(chunk);
      });
    });
    const cancel = clock.after(timeoutMs, () => fail(`does not answer within ${timeoutMs / 1000} s`));
    // Without a listener, Node closes such a request with neither an answer nor an error.
    request.on("upgrade", (_, socket) => {
      fail("switches to another protocol");
      socket.destroy();
    });
    request.on("socket", () => (way.isOpen = true));
    request.on("close", cancel).on("error", reject).end(body);
  });
}
