/**
 * Keeps an S3 gateway running beside a server, in a process of its own: requests from the network
 * then cannot stall the server's event loop, or use up its heap.
 *
 * Invariant: what the operator has got wrong fails before the server touches its drives. After that
 * no failure of the gateway ends the server.
 */
import { once } from "node:events";
import { createServer } from "node:net";
import {
  addressError,
  callOn,
  CfsError,
  formatAddress,
  jsonLogger,
  SteadyClock,
  systemClock,
  UsageError,
  waitAtMost,
  withinMemory,
} from "@cfs/core";
import type { Address, Logger, LogLevel } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildProgram } from "@cfs/core/child";
import { readTlsFiles } from "@cfs/s3/checks";
import type { S3GatewayConfig } from "@cfs/s3/gateway";
import type { ServerOptions } from "@cfs/server";
import { isLoopback } from "@cfs/trust";
import { defaultPort } from "../input/parse.ts";
import type { HostedOptions } from "./hosted-options.ts";
import { protocolVersion } from "./hosted-protocol.ts";
import type { GatewayCalls, HostCalls } from "./hosted-protocol.ts";

const graceMs = 15_000;
const stopMs = 20_000;
/** A server without its majority cannot serve a gateway yet, and must still report its start. */
const firstStartMs = 60_000;
const pauseMsMin = 250;
/** A run that has lasted so long starts the pauses anew. */
const pauseMsMax = 30_000;
const consolePort = 9401;
const anyHosts = ["0.0.0.0", "::"];

const program: ChildProgram = {
  url: new URL("./hosted-main.ts", import.meta.url),
  argument: String(protocolVersion),
  // As the script `cfs` starts a gateway, but it leaves memory for the server.
  heapFlags: [
    `--max-old-space-size=${Math.max(160, Math.floor(withinMemory(2 ** 32, 1 / 4) / 2 ** 20))}`,
    "--initial-old-space-size=128",
    "--min-semi-space-size=8",
    "--max-semi-space-size=8",
    "--no-parallel-scavenge",
  ],
  passedVariables: /^(GLIBC_TUNABLES$|MALLOC_|HOME$)/,
  errorOf: ({ why }) => new CfsError("IO", `its process has ended: ${why}`),
};

async function mustBeFree(address: Address, flag: string, taken: readonly (Address | null)[]): Promise<void> {
  const meets = ({ host, port }: Address): boolean =>
    port === address.port && (host === address.host || anyHosts.includes(host) || anyHosts.includes(address.host));
  if (taken.some((one) => one !== null && meets(one)))
    throw new UsageError(`${flag} needs a port of its own, and ${address.port} is given twice`);
  const probe = createServer((socket) => socket.destroy()).listen(address.port, address.host);
  await once(probe, "listening").catch((cause: unknown) => {
    const { code, text } = addressError(address, cause as NodeJS.ErrnoException);
    throw new CfsError(code, text, { cause, details: { next: `choose another address for ${flag}` } });
  });
  await probe[Symbol.asyncDispose]();
}

export async function checkHosted({ listen, metrics, tls }: HostedOptions, server: Pick<ServerOptions, "listen" | "http">): Promise<void> {
  if (tls !== null) readTlsFiles(tls);
  await mustBeFree(listen, "--s3", [server.listen, server.http, metrics]);
  if (metrics !== null) await mustBeFree(metrics, "--s3-http", [server.listen, server.http]);
}

/** For a server without --http. The usual port is left to the server with the usual address. */
export async function consoleAddress({ listen, metrics }: HostedOptions, server: Pick<ServerOptions, "listen">): Promise<Address> {
  const usual = { host: "127.0.0.1", port: consolePort };
  if (server.listen.port !== defaultPort) return { ...usual, port: 0 };
  return mustBeFree(usual, "--http", [listen, metrics, server.listen]).then(
    () => usual,
    () => ({ ...usual, port: 0 }),
  );
}

export class HostedGateway {
  readonly url: string;
  /** Null until it has served. */
  keyCount: number | null = null;
  readonly #clock: SteadyClock = new SteadyClock(systemClock());
  readonly #logger: Logger;
  readonly #host: HostCalls;
  readonly #firstAttempt: PromiseWithResolvers<void> = Promise.withResolvers();
  readonly #running: Promise<void>;
  #child: Child<GatewayCalls> | null = null;
  #wake: () => void = () => undefined;
  #isClosed = false;

  constructor(
    options: HostedOptions,
    { listen, home, logLevel }: Pick<ServerOptions, "listen" | "home" | "logLevel">,
    write: (line: string) => void,
  ) {
    this.url = `${options.tls === null ? "http" : "https"}://${formatAddress(options.listen)}`;
    this.#logger = jsonLogger(write, logLevel);
    this.#host = { log: async (line) => write(line.replace(/}\n$/, ',"part":"s3"}\n')), beat: () => Promise.resolve() };
    if (options.tls === null && !isLoopback(options.listen.host))
      this.#logger.warn("others on the network can read all objects that pass", {
        next: "use --s3-tls-cert and --s3-tls-key, or a proxy with TLS",
      });
    const server = { host: anyHosts.includes(listen.host) ? "127.0.0.1" : listen.host, port: listen.port, others: [] };
    const usual = { root: "/buckets", region: "us-east-1", domains: [], webhooksPath: null, graceMs };
    this.#running = this.#keepRunning({ ...usual, ...options, server, home }, logLevel);
  }

  /** Resolves when the gateway serves, has failed once, or takes too long. */
  async whenTried(signal: AbortSignal): Promise<void> {
    if (!signal.aborted) await waitAtMost(this.#clock, firstStartMs, Promise.race([this.#firstAttempt.promise, once(signal, "abort")]));
  }

  async #keepRunning(config: S3GatewayConfig, logLevel: LogLevel): Promise<void> {
    for (let pauseMs = pauseMsMin; !this.#isClosed; pauseMs = Math.min(pauseMsMax, 2 * pauseMs)) {
      const startMs = this.#clock.monotonicMs();
      const reason = await this.#runOnce(config, logLevel);
      this.#firstAttempt.resolve();
      if (this.#isClosed) return;
      if (this.#clock.monotonicMs() - startMs > pauseMsMax) pauseMs = pauseMsMin;
      this.#logger.error("the S3 gateway is down, and starts again", { reason, pauseMs });
      await waitAtMost(this.#clock, pauseMs, new Promise<void>((resolve) => (this.#wake = resolve)));
    }
  }

  /** Returns why it has ended. */
  async #runOnce(config: S3GatewayConfig, logLevel: LogLevel): Promise<string> {
    try {
      const child = (this.#child = new Child<GatewayCalls>(
        { clock: this.#clock, answer: (name, args) => callOn(this.#host, name, args) },
        program,
      ));
      this.keyCount = await child.calls.start(config, logLevel);
      this.#logger.info("the S3 gateway serves", { url: this.url, pid: child.pid });
      this.#firstAttempt.resolve();
      return (await child.ended).why;
    } catch (reason) {
      this.#child?.kill("its start has failed");
      await this.#child?.ended;
      return CfsError.from(reason).message;
    }
  }

  /** Call it before the server stops, because running requests need that. It never rejects. */
  async drain(): Promise<void> {
    this.#isClosed = true;
    await waitAtMost(this.#clock, stopMs, Promise.allSettled([this.#child?.calls.stop()]));
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#wake();
    this.#child?.kill("its server stops");
    await this.#running;
    this.#clock[Symbol.dispose]();
  }
}
