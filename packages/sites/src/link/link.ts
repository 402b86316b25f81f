/**
 * The way to the other site of a pair: several lanes, which connect again by themselves.
 *
 * One TCP connection cannot fill a long path: Linux gives it 4 MiB to send, and each lost packet
 * slows all of it down. A call and its answer stay on one lane, and calls have no order.
 * Invariant: only the owner of the pair's certificate gets an answer to anything but its greeting.
 */
import { once, setMaxListeners } from "node:events";
import { BackOff, CfsError, Fifo, parseAddress, pause, waitAtMost, wallMs } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { Lane, laneCallsMax } from "./lane.ts";
import type { Topic } from "./lane.ts";
import { decodeJson, encodeJson, helloSchema } from "./messages.ts";
import type { Card, Hello } from "./messages.ts";
import { isPeer, listenAt, reach } from "./route.ts";
import type { Route } from "./route.ts";
import { owned, secure } from "./sockets.ts";
import type { Secured, SocketParts } from "./sockets.ts";
import { Traffic } from "./traffic.ts";

export interface LinkParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly route: () => Route;
  readonly card: () => Card;
  /** Somebody shows the secret of a token. Throws why he does not become the other site. */
  readonly redeem: (fingerprint: string, hello: Hello) => Promise<void>;
  readonly onCard: (card: Card) => Promise<void>;
  readonly answer: (request: Uint8Array) => Promise<Uint8Array>;
}

interface ClockSample {
  readonly roundTripMs: number;
  /** The clock of the other site is ahead by so much, give or take half of the round trip. */
  readonly skewMs: number;
}

const laneCount = 8;
const helloEveryMs = 2_000;
const strangerMs = 15_000;
const samplesMax = 5;
/** Both sites may close so many at once, and the link stays up. */
const retiredAtOnce = 2;

/** The first meeting, at which the inviter learns the certificate of this site. */
export async function introduce(clock: Clock, route: Route, card: Card, secret: string): Promise<Card> {
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  try {
    const { socket } = await reach({ clock, signal: stop.signal }, route, 0);
    const answer = (): Promise<never> => Promise.reject(new CfsError("AGAIN", "the sites are not a pair yet"));
    const hello: Hello = { ...card, run: "", timeMs: wallMs(clock), secret };
    return decodeJson(helloSchema, await new Lane({ clock, traffic: new Traffic(clock), answer }, socket).call("hello", encodeJson(hello)));
  } finally {
    stop.abort();
  }
}

export class Link implements Disposable {
  readonly traffic: Traffic;
  /** The last one of the other site. */
  peer: Hello | null = null;
  /** Why the link is down. */
  problem = "the other site has not connected yet";
  readonly #parts: LinkParts;
  readonly #sockets: SocketParts;
  readonly #stop = new AbortController();
  readonly #run: string;
  readonly #beganMs: number;
  readonly #lanes = new Set<Lane>();
  readonly #fingerprints = new WeakMap<Lane, string>();
  readonly #turns = new Fifo<() => void>();
  #up: PromiseWithResolvers<void> = Promise.withResolvers();
  #samples: readonly ClockSample[] = [];
  #lastAddress = "";

  constructor(parts: LinkParts) {
    const { clock, random } = parts;
    this.#parts = parts;
    this.#beganMs = clock.monotonicMs();
    this.traffic = new Traffic(clock);
    this.#sockets = { clock, signal: this.#stop.signal };
    this.#run = Buffer.from(random.bytes(new Uint8Array(8))).toString("hex");
    setMaxListeners(0, this.#stop.signal);
    if (parts.route().listen !== "") this.#repeat(() => this.#listen());
    else for (let index = 0; index < laneCount; index++) this.#repeat(() => this.#connect(index));
    this.#repeat(() => this.#up.promise.then(() => this.greet()).then(() => pause(clock, helloEveryMs)));
  }

  get isUp(): boolean {
    return this.#lanes.size > 0;
  }

  /** It has never been up, and has hardly had the time. */
  get isNew(): boolean {
    return this.peer === null && this.#parts.clock.monotonicMs() < this.#beganMs + strangerMs;
  }

  /** The quickest of the last greetings says the most. */
  get clocks(): ClockSample {
    return this.#samples.toSorted((one, other) => one.roundTripMs - other.roundTripMs)[0] ?? { roundTripMs: 0, skewMs: 0 };
  }

  untilUp(timeoutMs: number): Promise<void> {
    return waitAtMost(this.#parts.clock, timeoutMs, this.#up.promise);
  }

  /** UNREACHABLE while the link is down. The other site may have carried the call out then. */
  async call(request: Uint8Array): Promise<Uint8Array> {
    while (this.#idlest().callCount >= laneCallsMax) await new Promise<void>((resolve) => this.#turns.push(resolve));
    return this.#idlest()
      .call("call", request)
      .finally(() => this.#turns.shift()?.());
  }

  /** On a slow link, the calls under way could take minutes. Their lanes connect again. */
  endCalls(): void {
    for (const lane of this.#lanes) if (lane.callCount > 0) lane.close("this site has stopped its calls");
  }

  /** Closes some lanes that a former key of the other site has opened. They connect again. */
  retireLanes(): void {
    const route = this.#parts.route();
    const retired = [...this.#lanes].filter((lane) => !isPeer(route, this.#fingerprints.get(lane) ?? ""));
    retired.sort((one, other) => one.callCount - other.callCount);
    for (const lane of retired.slice(0, retiredAtOnce)) lane.close("the other site has a new key");
  }

  /** Exchanges the cards now. */
  async greet(lane: Lane = this.#idlest()): Promise<void> {
    const { clock } = this.#parts;
    const beginMs = clock.monotonicMs();
    const hello = decodeJson(helloSchema, await lane.call("hello", this.#hello()));
    const roundTripMs = clock.monotonicMs() - beginMs;
    this.#samples = [...this.#samples, { roundTripMs, skewMs: hello.timeMs + roundTripMs / 2 - wallMs(clock) }].slice(-samplesMax);
    await this.#heard(lane, hello);
  }

  #idlest(): Lane {
    if (!this.isUp) throw new CfsError("UNREACHABLE", `the link to the other site is down: ${this.problem}`);
    return [...this.#lanes].reduce((best, lane) => (lane.callCount < best.callCount ? lane : best));
  }

  #hello(): Uint8Array {
    return encodeJson({ ...this.#parts.card(), run: this.#run, timeMs: wallMs(this.#parts.clock), secret: "" } satisfies Hello);
  }

  #repeat(work: () => Promise<void>): void {
    const pauses = new BackOff(100, 2_000);
    const failed = (reason: unknown): void => void (this.problem = CfsError.from(reason).text);
    const step = (): void => {
      if (this.#stop.signal.aborted) return;
      work()
        .then(() => pauses.reset(), failed)
        .then(() => this.#stop.signal.aborted || this.#parts.clock.after(pauses.next(), step), failed);
    };
    step();
  }

  async #listen(): Promise<void> {
    const [{ listen }, { signal }] = [this.#parts.route(), this.#stop];
    const server = await listenAt(parseAddress(listen), (socket) => {
      secure(this.#sockets, owned(this.#sockets, socket), this.#parts.route().own, true).then(
        (secured) => this.#open(secured),
        (reason: unknown) => this.#parts.logger.debug("a connection was no site", { reason: CfsError.from(reason).text }),
      );
    });
    await once(server, "close", { signal }).finally(() => server.close());
  }

  /** One lane looks for the other site, and the rest follow it. */
  async #connect(index: number): Promise<void> {
    if (index > 0) await this.#up.promise;
    const route = this.#parts.route();
    const reached = await reach(this.#sockets, index === 0 ? route : { ...route, addresses: [this.#lastAddress] }, index);
    const lane = this.#open(reached);
    this.#lastAddress = reached.address;
    try {
      if (!route.isInviter) await this.greet(lane);
      await lane.ended;
    } finally {
      lane.close("the other site has refused this one");
    }
  }

  #open({ socket, fingerprint }: Secured): Lane {
    const { clock, route } = this.#parts;
    const answer = async (topic: Topic, request: Uint8Array): Promise<Uint8Array> => {
      if (topic === "call") return this.#parts.answer(request);
      const hello = decodeJson(helloSchema, request);
      if (hello.secret !== "") await this.#parts.redeem(fingerprint, hello);
      else if (lane.isAdmitted) await this.#heard(lane, hello);
      else throw new CfsError("KEY_REJECTED", "the other site does not know the certificate of this one");
      return this.#hello();
    };
    const lane: Lane = new Lane({ clock, traffic: this.traffic, answer }, socket);
    lane.isAdmitted = isPeer(route(), fingerprint);
    this.#fingerprints.set(lane, fingerprint);
    clock.after(strangerMs, () => this.#lanes.has(lane) || lane.close("the other end has not said who it is"));
    return lane;
  }

  async #heard(lane: Lane, hello: Hello): Promise<void> {
    const { logger, card, onCard } = this.#parts;
    const limits = [card().bytesPerSec, hello.bytesPerSec].filter((one) => one > 0);
    this.traffic.bytesPerSec = limits.length === 0 ? 0 : Math.min(...limits);
    if (hello.run !== this.peer?.run) for (const old of this.#lanes) old.close("the other site has started again");
    this.peer = hello;
    if (!this.isUp) logger.info("the link to a site is up", { path: card().path });
    if (!this.#lanes.has(lane)) lane.ended.then(({ text }) => this.#lost(lane, text), CfsError.from);
    this.#lanes.add(lane);
    this.#up.resolve();
    for (const wake of this.#turns.takeAll()) wake();
    await onCard(hello);
  }

  #lost(lane: Lane, reason: string): void {
    this.#lanes.delete(lane);
    for (const wake of this.#turns.takeAll()) wake();
    if (this.isUp) return;
    this.problem = reason;
    this.#up = Promise.withResolvers();
    if (!this.#stop.signal.aborted) this.#parts.logger.warn("the link to a site is down", { path: this.#parts.card().path, reason });
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
  }
}
