/** What the commands of `cfs pool` do. They work whether the pool is mounted or not. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { assert, counted, formatBytes, formatCount, formatDuration, placeOf, shownText } from "@cfs/core";
import {
  type Answer,
  ask,
  type Config,
  createPool,
  defaultLogPath,
  drivePath,
  fromSystem,
  type JobRequest,
  listPoolMounts,
  mountPool,
  type PoolNoticeCalls,
  poolNoticeCalls,
  type PoolStatus,
  readConfig,
  type Report,
  startWorker,
  unmountPool,
} from "@cfs/pool";
import { exitCodes } from "../exit.ts";
import type { HttpFlags } from "../input/http-option.ts";
import { parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { fuseOptionsIn } from "./fuse-options.ts";
import { healthLine, printPoolStatus, printRemarks } from "./pool-status.ts";

const defaultPath = "/etc/cfs/pool.conf";

export interface PoolFlags extends HttpFlags {
  readonly config?: string;
  readonly data?: readonly string[];
  readonly parity?: readonly string[];
  readonly foreground?: true;
  readonly debug?: true;
  readonly options?: readonly string[];
  readonly log?: string;
  readonly allowOther?: true;
  readonly suid?: true;
  readonly dev?: true;
  readonly force?: true;
  readonly reset?: true;
  readonly liveraid?: string;
  readonly repair?: true;
  readonly drive?: string;
  readonly spread?: true;
  readonly scrubEvery?: number;
}

function statusIn(answer: Answer): PoolStatus {
  assert(answer.type === "status", "the answer is a status");
  return answer.status;
}

export class PoolActions {
  readonly #flags: PoolFlags;
  readonly #ui: Ui;
  readonly #ended: Ended;

  constructor(flags: PoolFlags, ui: Ui, ended: Ended) {
    this.#flags = flags;
    this.#ui = ui;
    this.#ended = ended;
  }

  get #config(): Config {
    const sources = [...new Set(listPoolMounts().map(({ source }) => source))];
    return readConfig(this.#flags.config ?? (sources.length === 1 && !existsSync(defaultPath) ? (sources[0] as string) : defaultPath));
  }

  get notices(): PoolNoticeCalls {
    return poolNoticeCalls(this.#config, this.#ui.signal);
  }

  async create(): Promise<void> {
    const [ui, { config = defaultPath, data = [], parity = [] }] = [this.#ui, this.#flags];
    if ([...data, ...parity].includes("")) throw new UsageError("the path of a drive is empty", "see: cfs pool create --help");
    const pool = { data: data.map(parsePath), parity: parity.map(parsePath), scrubPeriodMs: this.#flags.scrubEvery };
    const status = statusIn(await createPool(config, pool, ui));
    ui.result({ ...status, pid: null }, () => {
      ui.print(`wrote ${shownText(config)}: the pool is ${healthLine(status, ui)}`);
      printRemarks(status, ui);
    });
  }

  async mount(mountpoint: string): Promise<void> {
    const [ui, { debug = false, foreground = debug, force = false, log, options = [] }] = [this.#ui, this.#flags];
    const [words, isRoot] = [fuseOptionsIn(options), process.geteuid?.() === 0];
    const allows = (word: "suid" | "dev"): boolean =>
      isRoot && (this.#flags[word] ?? words.lastIndexOf(word) > words.lastIndexOf(`no${word}`));
    const allowOther = words.includes("allow_other") || (this.#flags.allowOther ?? isRoot);
    const access = { allowOther, noSuid: !allows("suid"), noDev: !allows("dev") };
    const config = readConfig(this.#flags.config ?? defaultPath);
    const logPath = log === undefined ? (foreground ? null : defaultLogPath(config)) : resolve(log);
    const how = { mountpoint: mountpoint || null, access, isForced: force, logPath, http: this.#flags.http };
    const { answer, worker } = await mountPool(config, { ...how, scrubPeriodMs: this.#flags.scrubEvery }, ui);
    ui.signal.throwIfAborted();
    const status = statusIn(answer);
    ui.result(status, () => {
      ui.print(`the pool is mounted at ${shownText(status.mountpoint ?? "")} (process ${status.pid}): ${healthLine(status, ui)}`);
      printRemarks(status, ui);
    });
    worker.disconnect();
    if (!foreground) return worker.unref();
    for (const signal of ["SIGUSR1", "SIGUSR2"] as const) process.on(signal, () => worker.kill(signal));
    // Otherwise the pool would stay mounted after its terminal and this process have gone.
    process.on("SIGHUP", () => worker.kill("SIGTERM"));
    if ((await once(worker, "exit"))[0] !== 0) this.#ended.exitCode = exitCodes.failed;
  }

  async unmount(mountpoint: string): Promise<void> {
    const mount = mountpoint === "" ? null : listPoolMounts().find((one) => one.mountpoint === placeOf(resolve(mountpoint)).path);
    if (mount === undefined) throw new UsageError(`no pool is mounted at ${mountpoint}`, "see: cfs pool status");
    const config = mount === null ? this.#config : readConfig(mount.source);
    await unmountPool(config, this.#ui);
    this.#ui.result({ config: config.path }, () => undefined);
  }

  async status(): Promise<void> {
    const status = statusIn(await ask(this.#config, { command: "status" }, this.#ui));
    this.#ui.result(status, () => printPoolStatus(status, this.#ui));
    if (status.health !== "ok") this.#ended.exitCode = exitCodes.unhealthy;
  }

  import(): Promise<void> {
    const { liveraid } = this.#flags;
    return this.#run({ command: "import", ...(liveraid === undefined ? {} : { liveraid: resolve(liveraid) }) }, "imported");
  }

  scrub(): Promise<void> {
    return this.#run({ command: "scrub", repair: this.#flags.repair === true }, "verified");
  }

  rebuild(named: string): Promise<void> {
    const drive = named || this.#flags.drive;
    if (drive === undefined) throw new UsageError("name the drive", "see: cfs pool status");
    if (this.#flags.spread !== true) return this.#run({ command: "rebuild", drive }, "restored or verified", `${drive} is complete`);
    if (/^parity\d$/.test(drive)) throw new UsageError("parity needs a drive of its own", `use: cfs pool replace ${drive} DIR`);
    return this.drain(drive);
  }

  drain(drive: string): Promise<void> {
    return this.#run({ command: "drain", drive }, "moved", `${drive} has left the pool`);
  }

  place(command: "add" | "replace", drive: string, given: string): Promise<void> {
    const path = drivePath(drive, given);
    return this.#run({ command, drive, path }, "wrote", `${drive} is at ${path}`);
  }

  async #run(request: JobRequest, verb: string, success: string | null = null): Promise<void> {
    const [ui, config] = [this.#ui, this.#config];
    using progress = new Progress(ui, { label: request.command, unit: "bytes", total: null });
    const onReport = (report: Report): void => {
      if (report.type === "progress") return progress.update(report.doneBytes, report.totalBytes || null);
      progress.end();
      const text = shownText(`${report.path}${report.drive === null ? "" : ` (${report.drive})`}: ${report.problem}`);
      ui.print(`${report.isResolved ? ui.paint("green", "resolved") : ui.paint("red", "!")} ${text}`);
    };
    const isForced = this.#flags.force === true;
    const listener = { signal: ui.signal, onReport };
    const answer =
      this.#flags.reset === true
        ? (await startWorker(config, { request, logPath: defaultLogPath(config), isReset: true, isForced }, listener)).answer
        : await ask(config, request, listener);
    progress.end();
    assert(answer.type === "done" && answer.result !== null, "a job has a result");
    const { files, bytes, seconds, problems, resolved } = answer.result;
    ui.result(answer.result, () => {
      const amount = files === 0 && bytes > 0 ? formatBytes(bytes) : `${counted(files, "file")} (${formatBytes(bytes)})`;
      const outcome = problems === 0 ? "no problems" : `${counted(problems, "problem")}, ${formatCount(resolved)} resolved`;
      if (success === null || files + bytes + problems > 0) ui.print(`${verb} ${amount} in ${formatDuration(seconds)}: ${outcome}`);
      if (problems === resolved && success !== null) ui.print(shownText(success));
      if (problems > resolved && request.command === "scrub" && !request.repair) ui.print("to repair damage: cfs pool scrub --repair");
    });
    if (problems > resolved) this.#ended.exitCode = exitCodes.unhealthy;
  }
}

export async function withPool<T>(flags: PoolFlags, ui: Ui, ended: Ended, action: (actions: PoolActions) => Promise<T>): Promise<T> {
  try {
    return await action(new PoolActions(flags, ui, ended));
  } catch (reason) {
    throw fromSystem(reason);
  }
}
