/**
 * The mount of a node, with a supervisor as long as it lives.
 *
 * There is one, at the mount point, from the start on. If it is unmounted there, it goes on serving
 * its published volumes and ends with the last of them. The node then makes a new one.
 * Invariant: the keeper is told of each mount before a volume uses it, and before it is released.
 */
import { mkdirSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { BackOff, CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { HeldSupervisor, isMountOver, queryMount } from "@cfs/mount";
import type { MountOptions, MountStatus } from "@cfs/mount";
import { deviceMountedAt, fuseUnmount } from "@cfs/native";
import { refusal, statusOf } from "../status.ts";
import type { KeeperLink } from "./keeper-link.ts";
import { mountsMax, release } from "./keeper-messages.ts";
import type { HeldMount } from "./keeper-messages.ts";

export interface NodeMountsParts {
  readonly keeper: KeeperLink;
  readonly logger: Logger;
  readonly lockFd: number;
  readonly options: MountOptions;
}

interface Supervised {
  readonly mount: HeldMount;
  supervisor: HeldSupervisor;
}

const restartMs = 500;
const lookMs = 1_000;
const retryMsMax = 15_000;

export class NodeMounts {
  /** Resolves when the node has had a mount. */
  readonly firstMounted: Promise<void>;
  readonly mountpoint: string;
  readonly #parts: NodeMountsParts;
  readonly #byDevice = new Map<string, Supervised>();
  readonly #stopped = new AbortController();
  readonly #keeping: Promise<void>;
  #mounting: Promise<string> | null = null;
  #isNeeded: boolean;

  constructor(parts: NodeMountsParts, inherited: readonly HeldMount[]) {
    this.#parts = parts;
    this.mountpoint = parts.options.mountpoint;
    const living = inherited.filter(({ handOver }) => !isMountOver(handOver));
    this.#isNeeded = living.length > 0;
    for (const mount of living) this.#add({ mount, supervisor: this.#resume(mount) });
    this.#tellKeeper();
    release(inherited.filter((mount) => !living.includes(mount)));
    const first = Promise.withResolvers<void>();
    [this.firstMounted, this.#keeping] = [first.promise, this.#keepMounted(first.resolve)];
  }

  /** The controller knows a node by the session of its mount. It never rejects. */
  async #keepMounted(onMounted: () => void): Promise<void> {
    const [{ signal }, backOff] = [this.#stopped, new BackOff(restartMs, retryMsMax)];
    while (!signal.aborted) {
      let pauseMs = lookMs;
      try {
        await this.#retireIfFailed();
        await this.ensure();
        onMounted();
        backOff.reset();
      } catch (reason) {
        pauseMs = backOff.next();
        if (!signal.aborted)
          this.#parts.logger.warn("the node cannot mount, and tries again", { reason: statusOf(reason).message, pauseMs });
      }
      await Promise.allSettled([delay(pauseMs, undefined, { signal })]);
    }
  }

  /** A mount that was evicted, shut out or shut down fails every call until its end. */
  async #retireIfFailed(): Promise<void> {
    const device = this.current;
    const status = device === null ? null : await this.status();
    if (status?.state !== "closing" || this.current !== device) return;
    this.#parts.logger.error("the mount has failed and is replaced; pods that use it must be restarted", { reason: status.reason });
    await this.unmount();
  }

  get count(): number {
    return this.#byDevice.size;
  }

  /** False from the moment at which its worker has seen its end. */
  serves(device: string): boolean {
    const mount = this.#byDevice.get(device)?.mount;
    return mount !== undefined && !isMountOver(mount.handOver);
  }

  /** The device at the mount point, if this node serves it. */
  get current(): string | null {
    const device = deviceMountedAt(this.mountpoint);
    return device !== null && this.serves(device) ? device : null;
  }

  /** Null while no worker answers. */
  async status(): Promise<MountStatus | null> {
    const answer = await queryMount({ mountpoint: this.mountpoint, options: "" });
    return answer.kind === "answers" ? answer.status : null;
  }

  /** Whether the keeper must stay for these mounts. */
  need(isNeeded: boolean): void {
    if (isNeeded === this.#isNeeded) return;
    this.#isNeeded = isNeeded;
    this.#tellKeeper();
  }

  /** Mounts if it must, and returns the device. */
  async ensure(): Promise<string> {
    this.#stopped.signal.throwIfAborted();
    return this.current ?? (this.#mounting ??= this.#mount().finally(() => (this.#mounting = null)));
  }

  async #mount(): Promise<string> {
    const { options, lockFd, logger } = this.#parts;
    if (this.count === mountsMax)
      throw refusal("BUSY", `${this.mountpoint} was replaced ${mountsMax} times while pods used it`, "restart the pods of this node");
    while (deviceMountedAt(this.mountpoint) !== null) {
      logger.warn("a mount whose processes have ended is replaced; pods that used it must be restarted");
      await fuseUnmount(this.mountpoint, { lazy: true });
    }
    mkdirSync(this.mountpoint, { recursive: true, mode: 0o700 });
    const { descriptors, supervisor } = await HeldSupervisor.mount(options, lockFd, this.#stopped.signal);
    const device = deviceMountedAt(this.mountpoint) ?? "";
    this.#add({ mount: { ...descriptors, device }, supervisor });
    this.#tellKeeper();
    return device;
  }

  #resume(mount: HeldMount): HeldSupervisor {
    this.#parts.logger.info("a new supervisor takes the mount over", { device: mount.device });
    return HeldSupervisor.resume(this.#parts.options, mount, this.#parts.lockFd);
  }

  #add(supervised: Supervised): void {
    // The kernel gives a number again only when its mount is gone, so an earlier one is about to
    // end.
    this.#byDevice.set(supervised.mount.device, supervised);
    this.#supervise(supervised).catch((reason: unknown) =>
      this.#parts.logger.error("a mount gets no further supervisor", { reason: CfsError.from(reason).text }),
    );
  }

  /** It never gives up: programs wait, and the next release may be able to serve them. */
  async #supervise(supervised: Supervised): Promise<void> {
    const { mount } = supervised;
    for (;;) {
      await supervised.supervisor.ended;
      if (isMountOver(mount.handOver)) break;
      await delay(restartMs);
      if (this.#stopped.signal.aborted) return;
      try {
        supervised.supervisor = this.#resume(mount);
      } catch (reason) {
        this.#parts.logger.error("no supervisor can be started", { reason: CfsError.from(reason).text });
      }
    }
    if (this.#byDevice.get(mount.device) === supervised) this.#byDevice.delete(mount.device);
    this.#tellKeeper();
    release([mount]);
  }

  #tellKeeper(): void {
    const mounts = [...this.#byDevice.values()].map(({ mount }) => mount);
    this.#parts.keeper.hold(mounts, this.#isNeeded && mounts.length > 0);
  }

  /** Starts no more mounts and supervisors. */
  async settle(): Promise<void> {
    this.#stopped.abort(refusal("UNREACHABLE", "the driver is stopping", "try again when the next one runs"));
    await Promise.allSettled([this.#mounting, this.#keeping]);
  }

  /** The worker ends when it has sent all, and nothing else shows the mount. */
  async unmount(): Promise<void> {
    if (deviceMountedAt(this.mountpoint) !== null) await fuseUnmount(this.mountpoint, { lazy: true });
  }

  /** Ends the processes, and leaves the mounts to the keeper. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.settle();
    await Promise.all([...this.#byDevice.values()].map(({ supervisor }) => supervisor.stop()));
  }
}
