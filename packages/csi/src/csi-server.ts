/**
 * The gRPC server of the driver, on a Unix socket that only its owner may use.
 *
 * Invariant: at most one call that changes a volume or a snapshot runs at a time. Another gets
 * ABORTED, and Kubernetes repeats it. A handler counts as running until it returns, even if its
 * caller has given up.
 */
import { once } from "node:events";
import { chmod, lstat, rm } from "node:fs/promises";
import { connect } from "node:net";
import { dirname } from "node:path";
import { CfsError, LatencyFigures, systemClock, waitAtMost } from "@cfs/core";
import type { Address, Logger } from "@cfs/core";
import { MetricSet, serveMetrics } from "@cfs/metrics";
import { Server, ServerCredentials, status } from "@grpc/grpc-js";
import type { handleUnaryCall } from "@grpc/grpc-js";
import { identityService } from "./identity.ts";
import { makeDirectories } from "./make-directories.ts";
import { methodsOf } from "./services.ts";
import type { ControllerService, Handler, NodeService, ServiceName } from "./services.ts";
import { quoted, refusal, statusOf } from "./status.ts";

export interface CsiServerOptions {
  readonly socketPath: string;
  /** For /metrics and /healthz. */
  readonly http: Address | null;
  readonly logger: Logger;
  /** A method without a handler answers UNIMPLEMENTED. */
  readonly services: { readonly controller?: ControllerService; readonly node?: Partial<NodeService> };
  /** For Probe and /healthz. Kubernetes restarts a process that is not healthy. */
  readonly isHealthy?: () => boolean;
}

export interface CsiServer extends AsyncDisposable {
  /** The caller may add its own. */
  readonly metrics: MetricSet;
}

const clock = systemClock();
const requestBytesMax = 256 * 1024;
const runningMax = 4096;
const stopWaitMs = 5_000;
const reading = /^(get|list|probe|validate)|^(controller|node)Get/;

/** What a call changes. Pods that share a volume have a target each, and do not wait for others. */
function subjectOf(method: string, request: object): string {
  const { name, volumeId, snapshotId, targetPath, nodeId } = request as Readonly<Record<string, string | undefined>>;
  if (reading.test(method)) return "";
  return [name ?? volumeId ?? snapshotId, targetPath ?? nodeId].filter((part) => part !== undefined).join(" at ");
}

class Calls {
  readonly #logger: Logger;
  readonly #subjects = new Set<string>();
  readonly #figures = new Map<string, { readonly latency: LatencyFigures; readonly codes: Map<string, number> }>();
  #runningCount = 0;

  constructor(logger: Logger, metrics: MetricSet) {
    this.#logger = logger;
    metrics.counter("cfs_csi_calls_total", "Calls that were answered, by method and gRPC code", () =>
      [...this.#figures].flatMap(([method, { codes }]) => [...codes].map(([code, count]) => [{ method, code }, count] as const)),
    );
    metrics.latency("cfs_csi_call_seconds", "Time from a call to its answer", () =>
      [...this.#figures].map(([method, { latency }]) => [{ method }, latency]),
    );
  }

  serve(method: string, handler: Handler<object, object>): handleUnaryCall<object, object> {
    const figures = { latency: new LatencyFigures(), codes: new Map<string, number>() };
    this.#figures.set(method, figures);
    return (call, answer) => {
      const [startMs, cancel, subject] = [clock.monotonicMs(), new AbortController(), subjectOf(method, call.request)];
      call.once("cancelled", () => cancel.abort(new CfsError("TIMED_OUT", "the caller has given up")));
      const count = (code: string): void => {
        figures.codes.set(code, (figures.codes.get(code) ?? 0) + 1);
        figures.latency.observeMs(clock.monotonicMs() - startMs);
      };
      void this.#alone(subject, () => handler(call.request, { signal: cancel.signal })).then(
        (reply) => {
          count("OK");
          this.#logger[subject === "" ? "debug" : "info"]("a call is done", { method, subject });
          answer(null, reply);
        },
        (reason: unknown) => {
          const { name, message } = statusOf(reason);
          count(name);
          this.#logger.warn("a call failed", { method, subject: subject.slice(0, 512), code: name, reason: message });
          answer({ code: status[name], details: message });
        },
      );
    };
  }

  async #alone(subject: string, work: () => Promise<object>): Promise<object> {
    if (this.#runningCount >= runningMax) throw refusal("UNREACHABLE", `${runningMax} calls are running`, "try again later");
    if (this.#subjects.has(subject)) throw refusal("AGAIN", `another call for ${quoted(subject)} is running`, "try again later");
    if (subject !== "") this.#subjects.add(subject);
    this.#runningCount++;
    try {
      return await work();
    } finally {
      this.#runningCount--;
      this.#subjects.delete(subject);
    }
  }
}

/** A killed driver leaves its socket behind. */
async function clearSocket(path: string): Promise<void> {
  const found = await lstat(path).catch(() => null);
  if (found === null) return;
  if (!found.isSocket()) throw refusal("EXISTS", `${path} exists and is no socket`, "name another --endpoint");
  const socket = connect(path);
  const isServed = await once(socket, "connect").then(
    () => true,
    () => false,
  );
  socket.destroy();
  if (isServed) throw refusal("ADDRESS_IN_USE", `another process serves ${path}`, "stop it, or name another --endpoint");
  await rm(path, { force: true });
}

async function listen(server: Server, path: string): Promise<void> {
  try {
    makeDirectories(dirname(path));
  } catch (reason) {
    throw refusal("IO", `the directory of ${path} cannot be made (${(reason as NodeJS.ErrnoException).code})`, "name another --endpoint");
  }
  await clearSocket(path);
  await new Promise<void>((resolve, reject) => {
    server.bindAsync(`unix:${path}`, ServerCredentials.createInsecure(), (error) => {
      if (error === null) resolve();
      else reject(refusal("IO", `the driver cannot listen at ${path}: ${error.message}`, "name another --endpoint"));
    });
  });
  await chmod(path, 0o600);
}

export async function serveCsi({ socketPath, http, logger, services, isHealthy = () => true }: CsiServerOptions): Promise<CsiServer> {
  await using stack = new AsyncDisposableStack();
  const metrics = new MetricSet();
  const calls = new Calls(logger, metrics);
  if (http !== null) {
    metrics.addProcess(/^nodejs_active_.*_total$/);
    stack.use(await serveMetrics({ contentType: metrics.contentType, text: () => metrics.text(), isHealthy }, http, logger));
  }
  const server = new Server({ "grpc.max_receive_message_length": requestBytesMax, "grpc.enable_channelz": 0 });
  const add = (name: ServiceName, service: object | undefined): void => {
    const handlers = Object.entries(service ?? {}) as [string, Handler<object, object>][];
    server.addService(methodsOf(name), Object.fromEntries(handlers.map(([method, handler]) => [method, calls.serve(method, handler)])));
  };
  add("Identity", identityService(isHealthy));
  add("Controller", services.controller);
  add("Node", services.node);
  stack.defer(async () => {
    await waitAtMost(clock, stopWaitMs, new Promise((resolve) => server.tryShutdown(resolve)));
    server.forceShutdown();
  });
  await listen(server, socketPath);
  const open = stack.move();
  return { metrics, [Symbol.asyncDispose]: () => open.disposeAsync() };
}
