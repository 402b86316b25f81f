/** Unary calls to other nodes. Each node has one connection, which is made again when it breaks. */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { ClientSecurity, UnaryMethod } from "@cfs/rpc";

export interface NodeCallsParts {
  readonly clock: Clock;
  /** With which this node calls others; null without certificates. */
  readonly security: () => ClientSecurity | null;
  /** HOST:PORT of a node; null where it is not known. */
  readonly addressOf: (node: number) => string | null;
}

const connectTimeoutMs = 2_000;
/** A new connection may help. It also shows the certificate that this node has now. */
const connectionErrors: ReadonlySet<string> = new Set(["UNREACHABLE", "TIMED_OUT", "KEY_EXPIRED"]);

export class NodeCalls {
  readonly #parts: NodeCallsParts;
  readonly #clients = new Map<number, Promise<UnaryClient>>();
  readonly #stop = new AbortController();

  constructor(parts: NodeCallsParts) {
    this.#parts = parts;
  }

  get isClosed(): boolean {
    return this.#stop.signal.aborted;
  }

  async call<Request, Reply>(node: number, method: UnaryMethod<Request, Reply>, request: Request, timeoutMs: number): Promise<Reply> {
    const opening = this.#clients.get(node) ?? this.#open(node);
    this.#clients.set(node, opening);
    let client: UnaryClient | null = null;
    try {
      client = await opening;
      return await client.call(method, request, { timeoutMs });
    } catch (reason) {
      if ((client === null || connectionErrors.has(CfsError.from(reason).code)) && this.#clients.get(node) === opening) {
        this.#clients.delete(node);
        await client?.close();
      }
      throw reason;
    }
  }

  async #open(node: number): Promise<UnaryClient> {
    const { clock, security, addressOf: find } = this.#parts;
    this.#stop.signal.throwIfAborted();
    const address = find(node);
    if (address === null) throw new CfsError("UNREACHABLE", `the address of server ${node} is not known`);
    const signal = AbortSignal.any([this.#stop.signal]);
    return UnaryClient.open({ clock, security: security() }, addressOf(address), { timeoutMs: connectTimeoutMs, signal });
  }

  /** The calls to this node fail at once. The next one connects again. */
  drop(node: number): void {
    const opening = this.#clients.get(node);
    this.#clients.delete(node);
    // The calls report a failure to connect.
    opening?.then((client) => client.close()).catch(() => undefined);
  }

  /** Calls that are under way fail at once. */
  async close(): Promise<void> {
    this.#stop.abort(new CfsError("UNREACHABLE", "this node does not serve any more"));
    await Promise.allSettled([...this.#clients.values()].map(async (opening) => (await opening).close()));
  }
}
