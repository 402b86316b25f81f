/** An open pool with its jobs, its control sockets and, if it is mounted, its FUSE session. */
import { type Address, CfsError, mountAt, Periodic } from "@cfs/core";
import { type FuseMount, mountFuse } from "@cfs/fuse";
import type { FrontEndMetrics } from "@cfs/metrics";
import { addNoticeMetrics } from "@cfs/notices";
import { PoolVfs } from "../files/pool-vfs.ts";
import { Jobs } from "../jobs/jobs.ts";
import { PoolNotices } from "../notices/pool-notices.ts";
import { closePool, type Pool } from "../pool.ts";
import { refusal } from "../refusal.ts";
import { poolStatus } from "../status.ts";
import type { MountAccess } from "./client.ts";
import type { Answer, Report, Request } from "./messages.ts";
import { ControlSockets } from "./sockets.ts";

const progressMs = 250;
const disksMs = 3_000;

export class Service {
  readonly sockets: ControlSockets;
  readonly #pool: Pool;
  readonly #jobs: Jobs;
  readonly #notices: PoolNotices;
  readonly #upkeep: Periodic;
  readonly #diskLooks: Periodic;
  #mounted: { readonly mount: FuseMount; readonly vfs: PoolVfs } | null = null;
  #metrics: FrontEndMetrics | null = null;
  #closing: Promise<void> | null = null;

  constructor(pool: Pool) {
    this.#pool = pool;
    this.#jobs = new Jobs(pool);
    this.#notices = new PoolNotices(pool, this.#jobs);
    this.sockets = new ControlSockets(pool, (request, report, signal) => this.handle(request, report, signal));
    this.#upkeep = new Periodic(pool, { intervalMs: 1000, failure: "the control sockets cannot be renewed" }, () => this.sockets.update());
    this.#upkeep.start();
    this.#diskLooks = new Periodic(pool, { intervalMs: disksMs, failure: "looking at the disks failed" }, async () => {
      await pool.disks.look();
      await pool.disks.save("changes");
    });
    this.#diskLooks.start(0);
  }

  async mount(mountpoint: string, access: MountAccess, http?: Address): Promise<FuseMount> {
    if (http !== undefined)
      this.#metrics = await (await import("./pool-metrics.ts")).servePoolMetrics(this.#pool, this.#jobs, mountpoint, http);
    if (this.#metrics !== null) addNoticeMetrics(this.#metrics.set, () => this.#notices.notifier);
    const { config, clock, logger, commits, redo } = this.#pool;
    const isRoot = process.geteuid?.() === 0;
    const vfs = new PoolVfs(this.#pool);
    const options = { source: config.path, subtype: "cfs-pool", mountpoint, ...access };
    const beforeRequests = (count: number): void => commits.sawRequests(count);
    const parts = { vfs, clock, logger, calls: this.#metrics?.calls };
    redo.mustSync = !config.hasWriteBehind;
    const mount = await mountFuse(parts, { ...options, beforeRequests, passthrough: config.hasPassthrough && isRoot });
    if (mount.session.negotiated?.flags.includes("passthrough") === true) vfs.passthrough.deviceFd = mount.deviceFd;
    if (mountAt(mount.mountpoint)?.hasBlockDevice === true) redo.mustSync = false;
    config.mountpoint = mount.mountpoint;
    this.#mounted = { mount, vfs };
    this.#jobs.watch();
    this.#notices.start();
    return mount;
  }

  async handle(request: Request, report: (event: Report) => void, signal: AbortSignal): Promise<Answer> {
    if (request.command === "status") return this.#status();
    if (request.command === "umount") return this.#unmount();
    using stack = new DisposableStack();
    const result = await this.#jobs.run(request, (job) => {
      const progress = (): void => report({ type: "progress", ...job.progress });
      job.onFinding = (finding) => report({ type: "finding", ...finding });
      stack.adopt(setInterval(progress, progressMs), clearInterval);
      signal.addEventListener("abort", () => job.stop("it was interrupted"));
      if (signal.aborted) job.stop("it was interrupted");
      progress();
    });
    await this.sockets.update();
    return { type: "done", result };
  }

  /** For a signal. Programs that still have files open get errors, and what they wrote is kept. */
  async abort(): Promise<void> {
    if (this.#mounted === null || this.#closing !== null) return;
    const { mount, vfs } = this.#mounted;
    const written = vfs.knownToKernel().filter((ino) => vfs.isOpenForWriting(ino));
    await Promise.all(written.map((ino) => mount.session.invalidate({ kind: "inode", ino })));
    await mount.unmount({ lazy: true }).finally(() => mount.session.close());
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    if (this.#mounted !== null) this.#mounted.vfs.passthrough.deviceFd = null;
    this.#mounted = null;
    this.#metrics?.close();
    await this.#notices.close();
    await this.#upkeep.close();
    await this.sockets.close();
    await this.#jobs.close();
    await this.#diskLooks.close();
    // A job may have added a drive a moment ago.
    await this.#pool.disks.look();
    await this.#pool.disks.save("figures");
    await closePool(this.#pool);
  }

  async #status(): Promise<Answer> {
    const { commits, drives } = this.#pool;
    // With pending changes the next commit checks them, and status must not wait for a slow drive.
    if (commits.lag.bytes === 0) await commits.exclusive(() => drives.checkLabels());
    const mountpoint = this.#mounted?.mount.mountpoint ?? null;
    const hasPassthrough = (this.#mounted?.vfs.passthrough.deviceFd ?? null) !== null;
    const status = await poolStatus(this.#pool, { commits, mountpoint, hasPassthrough, job: this.#jobs.progress, waits: this.#jobs.waits });
    return { type: "status", status: { ...status, notes: [...this.#notices.remarks, ...status.notes] } };
  }

  async #unmount(): Promise<Answer> {
    const mount = this.#mounted?.mount;
    if (mount === undefined) throw refusal("INVALID", "the pool is not mounted", "see: cfs pool status");
    try {
      await mount.unmount();
    } catch (reason) {
      if (CfsError.from(reason).code !== "BUSY") throw reason;
      throw refusal("BUSY", `programs still use ${mount.mountpoint}`, `end them; to find them: fuser -vm ${mount.mountpoint}`);
    }
    await this.close();
    return { type: "done", result: null, endingPid: process.pid };
  }
}
