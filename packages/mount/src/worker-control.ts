/** What a worker says and does on the control socket, from its start to its end. */
import { readFileSync } from "node:fs";
import { CfsError, formatServers } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { deviceOfMount } from "@cfs/fuse";
import type { Order } from "./control-orders.ts";
import { serveControl, startingStatus } from "./control-socket.ts";
import type { Control, MountStatus } from "./control-socket.ts";
import type { Supervision } from "./supervision.ts";
import { checkSuccessor } from "./upgrade.ts";
import type { WorkerConfig } from "./worker.ts";

export interface WorkerControlParts {
  readonly supervision: Supervision | null;
  readonly clock: Clock;
  readonly logger: Logger;
}

type LeaveTo = (words: readonly string[]) => Promise<void>;

export class WorkerControl {
  readonly #parts: WorkerControlParts;
  readonly #config: WorkerConfig;
  #socket: Control | null = null;
  #waitsFor = "";
  #inheritedCount = 0;
  #serving: { readonly status: () => MountStatus; readonly leaveTo: LeaveTo } | null = null;
  #isUpgrading = false;

  private constructor(parts: WorkerControlParts, config: WorkerConfig) {
    this.#parts = parts;
    this.#config = config;
  }

  static async open(parts: WorkerControlParts, config: WorkerConfig): Promise<WorkerControl> {
    const [control, { supervision }] = [new WorkerControl(parts, config), parts];
    const device = deviceOfMount(readFileSync("/proc/self/mountinfo", "utf8"), config.mountpoint) ?? "";
    if (supervision?.isResumed !== true) supervision?.handOver.note("device", device);
    else if (supervision.handOver.fact("device") !== device) return control;
    control.#socket = await serveControl(
      config.mountpoint,
      "serving",
      () => control.#status(),
      (order) => control.#obey(order),
    );
    return control;
  }

  /** False if this worker came after a lazy unmount. The sockets may belong to a new mount then. */
  get isInTree(): boolean {
    return this.#socket !== null;
  }

  /** A worker that takes over cannot reach the server. */
  waits(reason: string): void {
    if (this.#waitsFor === "") this.#parts.logger.warn("the server is away; operations wait", { reason });
    this.#waitsFor = reason;
  }

  /** The changes of the last worker count as not durable until this one serves. */
  inherits(changeCount: number): void {
    this.#inheritedCount = changeCount;
  }

  serves(status: () => MountStatus, leaveTo: LeaveTo): void {
    this.#serving = { status, leaveTo };
  }

  close(failure: string): void {
    this.#socket?.close({ ...this.#status(), failure });
  }

  #status(): MountStatus {
    const { supervision, clock } = this.#parts;
    const status = this.#serving?.status() ?? {
      ...startingStatus({ ...this.#config, server: formatServers(this.#config.server) }),
      undurableCommands: this.#inheritedCount,
      ...(this.#waitsFor !== "" && { state: "waiting" as const, reason: this.#waitsFor, waitingSeconds: clock.monotonicMs() / 1000 }),
    };
    return { ...status, ...supervision?.history, pid: supervision?.pid ?? status.pid };
  }

  async #obey({ upgrade }: Order): Promise<void> {
    if (this.#parts.supervision === null) throw new CfsError("NOT_SUPPORTED", "it has no supervisor");
    if (this.#serving === null || this.#isUpgrading) throw new CfsError("BUSY", "it is changing its worker already");
    this.#isUpgrading = true;
    try {
      await checkSuccessor(upgrade, this.#config);
      await this.#serving.leaveTo(upgrade);
    } finally {
      this.#isUpgrading = false;
    }
  }
}
