/** The load of one connection: what the server sees of it, and what its mount reports. */
import type { LoadCounts, LoadReport } from "@cfs/core";
import type { CacheReport } from "../format/cache-report-format.ts";
import type { FrontReport } from "../format/front-report-format.ts";
import { sessionVersionWithLoad } from "../format/load-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { NamedMount } from "./flushes.ts";

const readBytesMax = 4 << 20;

export interface WatchedMount extends NamedMount {
  readonly load: LinkLoad;
}

export class LinkLoad implements LoadCounts {
  /** Commands and requests since the connection was opened. */
  operations = 0;
  readBytes = 0;
  writtenBytes = 0;
  /** Of the mount's hello. */
  version = 0;
  /** The last report of a mount that has a cache on its local disk. */
  cache: CacheReport | null = null;
  /** What it last said of itself. `atMs` is on the monotonic clock. */
  front: (FrontReport & { readonly atMs: number }) | null = null;
  readonly #send: (message: ServerMessage) => void;
  #onReport: ((report: LoadReport) => void) | null = null;

  constructor(send: (message: ServerMessage) => void) {
    this.#send = send;
  }

  /** The mount reports its users and paths. */
  get isDetailed(): boolean {
    return this.version >= sessionVersionWithLoad;
  }

  count(readBytes: number, writtenBytes: number): void {
    this.operations++;
    // A request can name any length, and the server rejects the long ones.
    this.readBytes += Math.min(readBytes, readBytesMax);
    this.writtenBytes += writtenBytes;
  }

  /** Does nothing while the last question is open, or if the mount cannot answer. */
  ask(onReport: (report: LoadReport) => void): void {
    if (!this.isDetailed || this.#onReport !== null) return;
    this.#onReport = onReport;
    this.#send({ type: "askLoad" });
  }

  answered(report: LoadReport): void {
    const onReport = this.#onReport;
    this.#onReport = null;
    onReport?.(report);
  }
}
