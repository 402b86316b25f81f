/** The few calls of a pod to the API server of Kubernetes, as its service account. */
import { request } from "node:https";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { CfsError, readSmallFile, UsageError } from "@cfs/core";
import type { ZodType } from "zod";

const timeoutMs = 10_000;
/** Kubernetes stores no larger object. */
const replyBytesMax = 4 << 20;

export class KubeApi {
  readonly namespace: string;
  readonly #directory: string;
  readonly #server: { readonly host: string; readonly port: number };

  /** `directory` has the token, the namespace and the certificate that the kubelet gives a pod. */
  constructor(directory: string, env: Readonly<Record<string, string | undefined>>) {
    const { KUBERNETES_SERVICE_HOST: host = "", KUBERNETES_SERVICE_PORT: port = "443" } = env;
    if (host === "")
      throw new UsageError("KUBERNETES_SERVICE_HOST is not set, so this is no pod", "outside Kubernetes, see: cfs server --help");
    this.#directory = directory;
    this.#server = { host, port: Number(port) };
    this.namespace = this.#read("namespace");
  }

  #read(name: string): string {
    return readText(join(this.#directory, name));
  }

  /** Null if there is no such object. */
  async get<T>(path: string, shape: ZodType<T>): Promise<T | null> {
    const { status, text } = await this.#call("GET", path, [404]);
    if (status === 404) return null;
    try {
      return shape.parse(JSON.parse(text));
    } catch (cause) {
      throw new CfsError("INVALID", `Kubernetes has answered something unexpected for ${path}`, { cause });
    }
  }

  /** Leaves an object of that name as it is. */
  async create(collection: string, object: object): Promise<void> {
    await this.#call("POST", collection, [409], object);
  }

  async patch(path: string, change: object): Promise<void> {
    await this.#call("PATCH", path, [], change);
  }

  async #call(method: string, path: string, allowed: readonly number[], body?: object): Promise<{ status: number; text: string }> {
    // The kubelet replaces the token from time to time.
    const headers = {
      authorization: `Bearer ${this.#read("token")}`,
      "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
    };
    // The authority of Kubernetes may be an intermediate one, and the file then lacks the root.
    const trust = { ca: this.#read("ca.crt"), allowPartialTrustChain: true };
    const options = { ...this.#server, ...trust, method, path, headers, signal: AbortSignal.timeout(timeoutMs) };
    const pieces: Buffer[] = [];
    let status: number;
    try {
      const reply = await new Promise<IncomingMessage>((resolve, reject) => {
        request(options, resolve)
          .on("error", reject)
          .end(body === undefined ? undefined : JSON.stringify(body));
      });
      status = reply.statusCode ?? 0;
      let sizeBytes = 0;
      for await (const piece of reply as AsyncIterable<Buffer>) {
        if ((sizeBytes += piece.length) > replyBytesMax) throw new Error(`the answer has more than ${replyBytesMax} bytes`);
        pieces.push(piece);
      }
    } catch (cause) {
      const why = cause instanceof Error ? cause.message : String(cause);
      throw new CfsError("UNREACHABLE", `the API server of Kubernetes at ${this.#server.host} has not answered: ${why}`, { cause });
    }
    const text = Buffer.concat(pieces).toString();
    if (status < 300 || allowed.includes(status)) return { status, text };
    const why = status === 403 ? "the service account needs the roles of the chart" : text.slice(0, 200);
    throw new CfsError(
      [401, 403].includes(status) ? "ACCESS_DENIED" : "AGAIN",
      `Kubernetes has refused ${method} ${path} with ${status}: ${why}`,
    );
  }
}

export function readText(path: string): string {
  try {
    return readSmallFile(path, "a file of the service account").toString().trim();
  } catch (cause) {
    throw new CfsError("NOT_FOUND", `${path} cannot be read; the pod needs the volumes of the chart`, { cause });
  }
}
