/**
 * `cfs bench --transport`: two processes of this machine write and read fragments over each
 * transport that works here. No drive and no server takes part.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { CfsError, formatBytes, formatLatency, formatThroughput } from "@cfs/core";
import { type Connection, type Credentials, NetworkTransport, TransportChoice, type TransportOptions } from "@cfs/rpc";
import { createAuthority } from "@cfs/trust";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { benchParts, cpuSeconds, fragmentBytes, Fragments, fragmentsInFlight, type PeerOrder, type PeerReply } from "./transport-parts.ts";

interface Speed {
  readonly bytesPerSecond: number;
  /** Of both processes together. */
  readonly cpuSecondsPerGiB: number;
  readonly longestMs: number;
}

type Outcome = { readonly write: Speed; readonly read: Speed } | { readonly problem: string };

const peerUrl = new URL("./transport-peer.ts", import.meta.url);
const warmUpMs = 300;
const cases: readonly (readonly [string, TransportOptions])[] = [
  ["tcp with TLS", { transport: "tcp" }],
  ["fabric shm", { transport: "fabric", provider: "shm" }],
  ...(["tcp", "verbs", "efa"] as const).flatMap((provider) => [
    [`fabric ${provider}, AES-GCM`, { transport: "fabric", provider }] as const,
    [`fabric ${provider}, private`, { transport: "fabric", provider, isNetworkPrivate: true }] as const,
  ]),
];

class TransportBench {
  readonly #peer: ChildProcess = fork(peerUrl);
  readonly #pool = new Fragments();
  readonly #signal: AbortSignal;

  constructor(signal: AbortSignal) {
    const ended = new AbortController();
    this.#peer.on("exit", () => ended.abort(new CfsError("IO", "the second process of the benchmark has ended")));
    this.#signal = AbortSignal.any([signal, ended.signal]);
  }

  async #ask(listen: PeerOrder["listen"] = null): Promise<PeerReply> {
    this.#signal.throwIfAborted();
    this.#peer.send({ listen });
    const message = await once(this.#peer, "message", { signal: this.#signal }).finally(() => this.#signal.throwIfAborted());
    return message[0] as PeerReply;
  }

  #load(connection: Connection, isWrite: boolean, durationMs: number): Promise<{ readonly bytes: number; readonly longestMs: number }> {
    const untilMs = performance.now() + durationMs;
    // The other process answers in order.
    const sentMs = new Array<number>();
    let [answered, longestMs] = [0, 0];
    return new Promise((resolve, reject) => {
      const fill = (): void => {
        for (; sentMs.length < fragmentsInFlight; sentMs.push(performance.now())) connection.send(this.#pool.frame(isWrite));
      };
      connection.onClosed = reject;
      connection.onFrames = (frames) => {
        for (const { payload } of frames) if (payload.length > 0) this.#pool.release(payload);
        answered += frames.length;
        longestMs = Math.max(longestMs, performance.now() - Math.min(...sentMs.splice(0, frames.length)));
        if (performance.now() < untilMs && !this.#signal.aborted) fill();
        if (sentMs.length === 0) resolve({ bytes: answered * fragmentBytes, longestMs });
      };
      fill();
    });
  }

  async #measure(connection: Connection, isWrite: boolean, durationMs: number): Promise<Speed> {
    // The first payloads take the stream, while the lane opens.
    const fabricBytes = (await this.#ask()).use?.fabricBytes;
    for (let isOpening = true; isOpening;) {
      await this.#load(connection, isWrite, warmUpMs);
      const { use } = await this.#ask();
      isOpening = use?.transport !== "tcp" && use?.fabricBytes === fabricBytes;
    }
    const before = (await this.#ask()).cpuSeconds + cpuSeconds();
    const beganMs = performance.now();
    const { bytes, longestMs } = await this.#load(connection, isWrite, durationMs);
    const bytesPerSecond = (1000 * bytes) / (performance.now() - beganMs);
    const cpuSecondsPerGiB = ((await this.#ask()).cpuSeconds + cpuSeconds() - before) / (bytes / 2 ** 30);
    return { bytesPerSecond, cpuSecondsPerGiB, longestMs };
  }

  async run(credentials: Credentials, options: TransportOptions, durationMs: number): Promise<Outcome> {
    const choice = await TransportChoice.open(benchParts, options).catch((reason: unknown) => CfsError.from(reason));
    if (choice instanceof CfsError) return { problem: CfsError.from(choice.cause).text };
    const { port } = await this.#ask({ credentials, options });
    const parts = { ...benchParts, pool: this.#pool, choice, security: () => ({ credentials, check() {} }) };
    const transport = new NetworkTransport(parts, { isLocalPreferred: false });
    const connection = await transport.connect({ host: "127.0.0.1", port }, { timeoutMs: 10_000, signal: this.#signal });
    try {
      const [write, read] = [await this.#measure(connection, true, durationMs), await this.#measure(connection, false, durationMs)];
      const { use } = await this.#ask();
      return options.transport === "fabric" && use?.transport === "tcp" ? { problem: use.why } : { write, read };
    } finally {
      await connection.close();
    }
  }

  [Symbol.dispose](): void {
    this.#peer.kill();
  }
}

function cells(outcome: Outcome): string[] {
  if ("problem" in outcome) return ["", "", "", "", "", "", outcome.problem];
  return [
    ...[outcome.write, outcome.read].flatMap((speed) => [
      formatThroughput(speed.bytesPerSecond),
      speed.cpuSecondsPerGiB.toFixed(2),
      formatLatency(1000 * speed.longestMs),
    ]),
    "",
  ];
}

export async function runTransportBench(seconds: number, ui: Ui): Promise<void> {
  ui.print(`two processes of this machine move fragments of ${formatBytes(fragmentBytes)}, ${seconds} s for each figure`);
  using bench = new TransportBench(ui.signal);
  const own = await createAuthority(benchParts.random, "00".repeat(16), benchParts.clock.wallTime().sec);
  const show = (text: string): unknown => ui.stderr.isTerminal && !ui.isJson && ui.stderr.write(`\r\u001B[K${text}`);
  const figures: ({ readonly transport: string } & Outcome)[] = [];
  for (const [transport, options] of cases) {
    show(`${transport} (${figures.length + 1} of ${cases.length}) …`);
    // Ctrl-C ends the second process too, and its lost connection is no fault.
    const outcome = await bench.run({ ...own, authorities: [] }, options, seconds * 1000).finally(() => ui.signal.throwIfAborted());
    figures.push({ transport, ...outcome });
  }
  show("");
  const numbers = ["write", "CPU s/GiB", "max", "read", "CPU s/GiB", "max"].map(right);
  const rows = figures.map((figure) => [figure.transport, ...cells(figure)]);
  ui.result({ fragmentBytes, figures }, () => ui.table(["transport", ...numbers, ""], rows));
}
