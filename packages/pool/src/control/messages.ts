/**
 * What passes a control socket: one request in one line, then lines of events until the last one.
 *
 * The command line sends and gets JSON. People and scripts for liveraid send words, and get words.
 */
import { closeSync, openSync } from "node:fs";
import { basename, dirname } from "node:path";
import { CfsError, type ErrorCode, shownText } from "@cfs/core";
import type { Finding, JobProgress, JobResult } from "../jobs/job.ts";
import type { JobRequest } from "../jobs/jobs.ts";
import { fromSystem, refusal } from "../refusal.ts";
import type { PoolStatus } from "../status.ts";

export type Request = JobRequest | { readonly command: "status" } | { readonly command: "umount" };

export type Report = ({ readonly type: "progress" } & JobProgress) | ({ readonly type: "finding" } & Finding);
export type Answer =
  | { readonly type: "status"; readonly status: PoolStatus }
  /** `endingPid`: the process of the pool, if it ends after this answer. */
  | { readonly type: "done"; readonly result: JobResult | null; readonly endingPid?: number };
export type Event = Report | Answer | { readonly type: "error"; readonly code: ErrorCode; readonly message: string; readonly next: string };

const commands: readonly Request["command"][] = ["status", "umount", "scrub", "import", "rebuild", "drain", "add", "replace"];

export function errorEvent(reason: unknown): Event {
  const { code, text, details } = CfsError.from(fromSystem(reason));
  return { type: "error", code, message: text, next: String(details["next"] ?? "see: cfs pool status") };
}

export function parseRequest(line: string): Request {
  const [command, word, ...rest] = line.trim().split(/\s+/);
  const request = line.startsWith("{") ? (JSON.parse(line) as Partial<Request>) : null;
  if (request?.command !== undefined && commands.includes(request.command)) return request as Request;
  if (rest.length === 0) {
    if (command === "scrub" && (word === undefined || word === "repair")) return { command, repair: word === "repair" };
    if ((command === "rebuild" || command === "drain") && word !== undefined) return { command, drive: word };
    if ((command === "status" || command === "import") && word === undefined) return { command };
  }
  throw refusal("INVALID", "unknown command", "use: status, scrub, scrub repair, rebuild DRIVE, drain DRIVE, import");
}

export function wordsOf(event: Event): string {
  switch (event.type) {
    case "progress":
      return `progress ${event.doneBytes} ${event.totalBytes} ${event.label}`;
    case "finding":
      return shownText(`${event.isResolved ? "ok" : "fail"} ${event.path} ${event.problem}`);
    case "status":
      return JSON.stringify(event.status);
    case "error":
      return shownText(`error ${event.message}; ${event.next}`);
    case "done": {
      const { files = 0, problems = 0, resolved = 0 } = event.result ?? {};
      return `done ${files} ${problems} fixed=${resolved} errors=${problems - resolved}`;
    }
  }
}

/**
 * The socket beside a content file. An address has at most 107 bytes, so a long one goes by /proc.
 */
export function socketAddress(contentPath: string): Disposable & { readonly path: string } {
  const fd = Buffer.byteLength(contentPath) > 100 ? openSync(dirname(contentPath), "r") : null;
  const path = fd === null ? `${contentPath}.ctrl` : `/proc/self/fd/${fd}/${basename(contentPath)}.ctrl`;
  return { path, [Symbol.dispose]: () => (fd === null ? undefined : closeSync(fd)) };
}
