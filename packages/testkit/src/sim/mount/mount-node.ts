/**
 * A simulated mount: the real session and the real vfs, in lives that end at any moment.
 *
 * There is no kernel: its calls are those of MountUser, and nothing is kept outside of the vfs. A
 * mount that is killed comes back as another client, as after kill -9 on a machine whose memory was
 * lost too.
 */
import { assert, CfsError, SteadyClock } from "@cfs/core";
import type { ClientId, Logger } from "@cfs/core";
import { homeShardOf } from "@cfs/namespace";
import { addressOf } from "@cfs/rpc";
import type { Address, Connection } from "@cfs/rpc";
import { ServerAddresses, SessionClient } from "@cfs/session/client";
import { CachedVfs } from "@cfs/vfs";

import { SimClock } from "../engine/sim-clock.ts";
import { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { MountHistory } from "./mount-history.ts";
import type { MountPlan } from "./mount-plan.ts";
import type { MountRules } from "./mount-rules.ts";
import type { SimWires } from "./sim-connection.ts";
import { simSender } from "./sim-sender.ts";

const retryMs = 200;

export interface MountNodeParts {
  readonly sim: Simulation;
  readonly wires: SimWires;
  readonly random: SimRandom;
  readonly rules: MountRules;
  readonly logger: (who: number) => Logger;
  readonly plan: MountPlan;
  readonly history: Pick<MountHistory, "submitted" | "promised">;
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
   * Changes were lost with a session: a sync "must" say so, and after one that was under way
   * already the next one "may".
   */
  tellsLoss: "must" | "may" | "no";
  /** Sessions that this life has lost. */
  lostCount: number;
  onSubmit: (clientId: ClientId, seq: number) => void;
}

export class MountNode {
  readonly process: SimProcess;
  mounted: Mounted | null = null;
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
    this.#parts.wires.died(this.process);
  }

  async #mount(): Promise<void> {
    const { sim, rules } = this.#parts;
    const { process } = this;
    const machineClock = new SimClock(process, sim.queue);
    const clock = new SteadyClock(machineClock);
    const logger = this.#parts.logger(process.id);
    const session = await this.#open(clock, machineClock, logger);
    session.sender = simSender({ ...this.#parts, process, session, clock, logger });
    rules.session(session);
    const vfs = new CachedVfs({ remote: session, clock, logger });
    const mounted: Mounted = {
      node: this,
      life: process.life,
      session,
      vfs,
      lastSeq: 0,
      tellsLoss: "no",
      lostCount: 0,
      onSubmit: () => undefined,
    };
    watch(mounted, this.#parts);
    this.mounted = mounted;
    sim.note(process.id, "is mounted", session.clientId);
    this.#parts.onMounted(mounted);
  }

  async #open(clock: SteadyClock, machineClock: SimClock, logger: Logger): Promise<SessionClient> {
    const { wires, random } = this.#parts;
    const { process } = this;
    const names = random.fork(`clients of life ${process.life}`);
    const servers = new ServerAddresses(
      Array.from({ length: Math.min(8, this.#parts.plan.serverCount) }, (_, at) => ({ host: "server", port: at + 1 })),
      clock,
    );
    for (;;) {
      try {
        return await SessionClient.open(
          {
            connect: (signal, wanted) => {
              const connect = ({ port }: Address): Promise<Connection> => wires.connect(process, port, "Session", signal);
              return wanted === undefined ? servers.connect(connect) : connect(addressOf(wanted));
            },
            onServers: (serving, all) => servers.learn(serving, all),
            clock,
            machineClock,
            logger,
            give: () => undefined,
            newClientId: () => Buffer.from(names.bytes(new Uint8Array(16))).toString("hex") as ClientId,
            kept: null,
          },
          { server: "server:1", host: `host${process.id}`, mountpoint: "/mnt", retryMs, isAlone: false },
        );
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        await new Promise<void>((resolve) => void clock.after(retryMs, resolve));
      }
    }
  }
}

/**
 * Notes which commands are sent, what is promised to be durable, and what is lost with a session.
 */
function watch(mounted: Mounted, { sim, history, plan }: MountNodeParts): void {
  const { session } = mounted;
  const submit = session.submit.bind(session);
  session.submit = (seq, command, ...rest) => {
    mounted.lastSeq = seq;
    history.submitted(session.clientId, homeShardOf(command, session.placement.shardCount));
    if (command.type !== "reap") mounted.onSubmit(session.clientId, seq);
    submit(seq, command, ...rest);
    const open = session.openWrite;
    if (open === null) return;
    const append = open.append.bind(open);
    open.append = (data, time) => {
      mounted.onSubmit(session.clientId, seq);
      append(data, time);
    };
  };
  const { listener } = session;
  assert(listener !== null, "the vfs listens");
  let durableSeq = 0;
  session.listener = {
    ...listener,
    onProgress: (progress) => {
      durableSeq = progress.durableSeq;
      try {
        history.promised(session.clientId, durableSeq);
      } catch (reason) {
        sim.fail(reason);
      }
      listener.onProgress(progress);
    },
    onRejected: ({ seq, message }) =>
      sim.fail(new SafetyViolation("no errors", `command ${seq} of mount ${mounted.node.process.id}: ${message}`)),
    onSessionLost: (message) => {
      if (plan.keepsSessions) sim.fail(new SafetyViolation("sessions last", `mount ${mounted.node.process.id}: ${message}`));
      if (mounted.lastSeq > durableSeq) mounted.tellsLoss = "must";
      mounted.lastSeq = 0;
      durableSeq = 0;
      mounted.lostCount++;
      listener.onSessionLost(message);
    },
  };
}
