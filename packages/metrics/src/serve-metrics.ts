/** The HTTP server from which Prometheus reads the metrics of a front end. */
import { once } from "node:events";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { addressError, CfsError } from "@cfs/core";
import type { Address, Logger } from "@cfs/core";
import type { MetricSet } from "./metric-set.ts";

interface Source extends Pick<MetricSet, "contentType" | "text"> {
  /** With it, the server also answers /healthz. */
  readonly isHealthy?: () => boolean;
}

// An import would also load the HTTP client of Node, which takes 40 ms.
const { createServer } = process.getBuiltinModule("node:http");
const timeoutMs = 10_000;
/** Scrapers are few. */
const connectionsMax = 32;

export async function serveMetrics(source: Source, address: Address, logger: Logger): Promise<Disposable> {
  const server = metricsServer(source, logger);
  await listenForScrapers(server, address, logger);
  return { [Symbol.dispose]: () => server.close().closeAllConnections() };
}

export function metricsServer(source: Source, logger: Logger): Server {
  const timeouts = { requestTimeout: timeoutMs, headersTimeout: timeoutMs, keepAliveTimeout: timeoutMs };
  const server = createServer(timeouts, (request, response) => {
    answer(source, request, response).catch((reason: unknown) => {
      logger.warn("the metrics could not be read", { reason: CfsError.from(reason).message });
      response.writeHead(500).end();
    });
  });
  server.maxConnections = connectionsMax;
  return server;
}

export async function listenForScrapers(server: Server, address: Address, logger: Logger): Promise<void> {
  await once(server.listen({ host: address.host, port: address.port }), "listening").catch((reason: unknown) => {
    const { code, text } = addressError(address, reason as NodeJS.ErrnoException);
    throw new CfsError(code, text, { cause: reason, details: { next: "name another address for the metrics" } });
  });
  server.on("error", ({ message }) => logger.warn("a scraper could not connect", { reason: message }));
}

async function answer(source: Source, { method, url = "/" }: IncomingMessage, response: ServerResponse): Promise<void> {
  if (method !== "GET" && method !== "HEAD") response.writeHead(405, { allow: "GET, HEAD" }).end();
  else if (url.split("?")[0] === "/healthz" && source.isHealthy !== undefined) {
    if (source.isHealthy()) response.writeHead(200).end("ok\n");
    else response.writeHead(503).end("not healthy\n");
  } else if (url.split("?")[0] !== "/metrics") response.writeHead(404).end("cfs serves /metrics here\n");
  else {
    const text = await source.text();
    response.writeHead(200, { "content-type": source.contentType, "cache-control": "no-store" }).end(text);
  }
}
