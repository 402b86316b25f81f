/**
 * One request to an issuer or to the login provider. It is limited in time and size, uses no proxy,
 * follows no redirection, and avoids link-local addresses.
 */
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { allowedLookup, linkLocalRefusal } from "@cfs/rpc";

export interface IssuerRequest {
  /** PEM. Empty: the authorities of the machine. */
  readonly ca: string;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface IssuerAnswer {
  readonly status: number;
  readonly type: string;
  readonly text: string;
}

const timeoutMs = 4_000;
const documentBytesMax = 262_144;

export function fetchFromIssuer(clock: Pick<Clock, "after">, url: URL, { ca, body, ...sent }: IssuerRequest): Promise<IssuerAnswer> {
  return new Promise((resolve, reject) => {
    const refusal = linkLocalRefusal("an issuer", url.hostname);
    if (refusal !== null) throw refusal;
    const options = { ...sent, agent: false, lookup: allowedLookup("an issuer"), ...(ca !== "" && { ca }) };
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
    request.on("close", cancel).on("error", reject).end(body);
  });
}
