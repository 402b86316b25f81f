/**
 * A simulated mount: the real session and the real vfs, in lives that end at any moment.
 *
 * There is no kernel: its calls are those of MountUser, and nothing is kept outside of the vfs. A
 * mount that is killed comes back as another client, as after kill -9 on a machine whose memory was
 * lost too, unless `keepsChanges` is set.
 */
import { CfsError, SteadyClock } from "@cfs/core";
import type { ClientId, IdRange, Logger } from "@cfs/core";
import { addressOf } from "@cfs/rpc";
import type { Address, Connection } from "@cfs/rpc";
import { decodeClientMessage, encodeClientMessage, encodeServerMessage } from "@cfs/session";
import { KeptChanges, keptMemoryBytes, replayKept, ServerAddresses, SessionClient } from "@cfs/session/client";
import { CachedVfs } from "@cfs/vfs";
import type { Conflict } from "@cfs/vfs";

import { SimClock } from "../engine/sim-clock.ts";
import { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { LateWatch } from "./late-watch.ts";
import type { MountHistory } from "./mount-history.ts";
import type { MountPlan } from "./mount-plan.ts";
import type { MountRules } from "./mount-rules.ts";
import { watchSession } from "./session-watch.ts";
import type { SimWires } from "./sim-connection.ts";
import { simReader, simSender } from "./sim-sender.ts";

const retryMs = 200;

export interface MountNodeParts {
  readonly sim: Simulation;
  readonly wires: SimWires;
  readonly random: SimRandom;
  readonly rules: MountRules;
  readonly logger: (who: number) => Logger;
  readonly plan: MountPlan;
  readonly history: Pick<MountHistory, "submitted" | "promised"> & Partial<Pick<MountHistory, "givenUp">>;
  /** An epoch has lacked some shards, so a mount may have had to stand by. */
  readonly wasDark?: () => boolean;
  /** Without it, nothing checks late changes. */
  readonly late?: LateWatch;
  /** Once for each life. */
  readonly onMounted: (mount: Mounted) => void;
}

/** One life of a mount that is connected. */
export interface Mounted {
  readonly node: MountNode;
  readonly life: number;
  readonly session: SessionClient;
  readonly vfs: CachedVfs;
  /** The last command of the present session. */
  lastSeq: number;
  /**
   * Changes were lost with a session, or in conflict: a sync "must" say so, and after one that was
   * under way already the next one "may".
   */
  tellsLoss: "must" | "may" | "no";
  /** Sessions that this life has lost. */
  lostCount: number;
  /** How often it has heard that its session was suspended. */
  suspensionCount: number;
  /** Redos of late changes that have found a conflict. */
  conflictCount: number;
  /** The last command of the present session that replaces a late one. */
  redoneSeq: number;
  /** A program begins a call. */
  onCall: () => void;
  /** Not for the commands that replace late ones. */
  onSubmit: (clientId: ClientId, seq: number) => void;
}

export class MountNode {
  readonly process: SimProcess;
  mounted: Mounted | null = null;
  /** The next life sends what this one has left, as from /dev/shm. No history watches that. */
  keepsChanges = false;
  /** What those lives have found there. */
  readonly inherited: Conflict[] = [];
  /** The users that its vfs believes it may act as. The simulated servers allow all. */
  ids: IdRange | null = null;
  /** It greets as a mount of release 0.2.0. */
  isEarlier = false;
  /** False: it shares directories and files only as a mount of release 0.3.0 does. */
  sharesWork = true;
  /** It greets as a mount with a write-back cache. */
  isAlone = false;
  /** The last one to each server. */
  readonly #connections = new Map<number, Connection>();
  #left: ArrayBuffer | null = null;
  readonly #parts: MountNodeParts;

  constructor(parts: MountNodeParts, id: number) {
    this.#parts = parts;
    this.process = new SimProcess(id, parts.sim.queue, parts.random.fork("pauses"));
  }

  start(): void {
    this.process.start();
    this.process.after(0, () => {
      this.#mount().catch((reason: unknown) => this.#parts.sim.fail(reason));
    });
  }

  crash(): void {
    this.process.crash();
    this.mounted = null;
    this.#connections.clear();
    this.#parts.wires.died(this.process);
  }

  /** A pong from the future makes the session end all lanes, and greet the coordinator again. */
  reconnect(): void {
    const pong = { head: encodeServerMessage({ type: "pong", sentMs: 2 ** 40 }), payload: new Uint8Array(0) };
    this.process.after(0, () => this.#connections.forEach((connection) => connection.onFrames([pong])));
  }

  async #connect(server: number, signal: AbortSignal): Promise<Connection> {
    const connection = await this.#parts.wires.connect(this.process, server, "Session", signal);
    this.#connections.set(server, connection);
    if (!this.isEarlier && this.sharesWork) return connection;
    const send = connection.send.bind(connection);
    connection.send = (frame, ...rest) => {
      const first = decodeClientMessage(frame.head);
      connection.send = send;
      const abilities = { knowsRoutes: !this.isEarlier, sharesWork: this.sharesWork };
      send(first.type === "hello" ? { ...frame, head: encodeClientMessage({ ...first, ...abilities }) } : frame, ...rest);
    };
    return connection;
  }

  async #mount(): Promise<void> {
    const { sim, rules } = this.#parts;
    const { process } = this;
    const machineClock = new SimClock(process, sim.queue);
    const clock = new SteadyClock(machineClock);
    const logger = this.#parts.logger(process.id);
    const session = await this.#open(clock, machineClock, logger);
    session.sender = simSender({ ...this.#parts, process, session, clock, logger });
    if (!this.sharesWork) Object.defineProperty(session, "sharesWork", { get: () => false, set: () => {} });
    rules.session(session);
    const cache = rules.cache?.({ sim, process, session, clock, logger, random: this.#parts.random.fork(`cache ${process.life}`) });
    const direct = this.#parts.plan.hasUsualSizes === true && { reader: simReader({ ...this.#parts, process, session, clock, logger }) };
    const isShared = this.#parts.plan.hasSendWindow === true;
    const vfs = new CachedVfs({ ...direct, isShared, remote: session, cache, clock, logger, ids: this.ids });
    const mounted: Mounted = {
      node: this,
      life: process.life,
      session,
      vfs,
      lastSeq: 0,
      tellsLoss: "no",
      lostCount: 0,
      suspensionCount: 0,
      conflictCount: 0,
      redoneSeq: 0,
      onCall: () => undefined,
      onSubmit: () => undefined,
    };
    watchSession(mounted, this.#parts);
    this.mounted = mounted;
    sim.note(process.id, "is mounted", session.clientId);
    this.#parts.onMounted(mounted);
  }

  async #open(clock: SteadyClock, machineClock: SimClock, logger: Logger): Promise<SessionClient> {
    const { random } = this.#parts;
    const { process } = this;
    const names = random.fork(`clients of life ${process.life}`);
    const servers = new ServerAddresses(
      Array.from({ length: Math.min(8, this.#parts.plan.serverCount) }, (_, at) => ({ host: "server", port: at + 1 })),
      clock,
    );
    const parts = {
      connect: (signal: AbortSignal, wanted?: string): Promise<Connection> => {
        const connect = ({ port }: Address): Promise<Connection> => this.#connect(port, signal);
        return wanted === undefined ? servers.connect(connect) : connect(addressOf(wanted));
      },
      onServers: servers.learn.bind(servers),
      clock,
      machineClock,
      logger,
      give: () => undefined,
      onConflict: (conflict: Conflict) => this.inherited.push(conflict),
    };
    const newClientId = (): ClientId => Buffer.from(names.bytes(new Uint8Array(16))).toString("hex") as ClientId;
    const options = { server: "server:1", host: `host${process.id}`, mountpoint: "/mnt", retryMs, isAlone: this.isAlone };
    const pages = { reserve: () => true, release: () => undefined };
    for (;;) {
      try {
        if (this.#left !== null) await replayKept("kept", { ...pages, memory: this.#left }, { ...parts, newClientId }, options);
        this.#left = this.keepsChanges ? new ArrayBuffer(keptMemoryBytes) : null;
        const kept = this.#left === null ? null : KeptChanges.over({ ...pages, memory: this.#left });
        return await SessionClient.open({ ...parts, newClientId, kept }, options);
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        await new Promise<void>((resolve) => void clock.after(retryMs, resolve));
      }
    }
  }
}
