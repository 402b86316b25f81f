/** Counts calls and their time by program, procedure and status. All three have few values. */
import type { CallFigures, CallGroup } from "@cfs/core";

export interface CallCount {
  readonly program: string;
  readonly procedure: string;
  readonly status: string;
  count: number;
  seconds: number;
}

const groups: Readonly<Record<string, CallGroup>> = {
  READ: "read",
  WRITE: "write",
  COMMIT: "sync",
  LOCK: "lock",
  LOCKT: "lock",
  LOCKU: "lock",
};
/** NFS 4 wraps each call of a program into these. */
const wrappers: ReadonlySet<string> = new Set(["COMPOUND", "SEQUENCE", "PUTFH", "PUTROOTFH", "GETFH", "SAVEFH", "RESTOREFH"]);

export class CallCounts {
  readonly #byProcedure = new Map<string, CallCount[]>();
  readonly #figures: CallFigures | undefined;

  /** `figures` get the calls too, under the names that all front ends share. */
  constructor(figures?: CallFigures) {
    this.#figures = figures;
  }

  add(program: string, procedure: string, status: string, durationMs: number): void {
    let rows = this.#byProcedure.get(procedure);
    if (rows === undefined) this.#byProcedure.set(procedure, (rows = []));
    let row = rows.find((one) => one.status === status && one.program === program);
    if (row === undefined) rows.push((row = { program, procedure, status, count: 0, seconds: 0 }));
    row.count++;
    row.seconds += durationMs / 1000;
    if (this.#figures === undefined || wrappers.has(procedure)) return;
    const group = program === "nlm" ? "lock" : (groups[procedure] ?? "metadata");
    // NFS has the names of errno without their first letter. NLM has words of its own.
    const error = status === "OK" || !program.startsWith("nfs") ? null : `E${status}`;
    this.#figures.count(procedure.toLowerCase(), group, durationMs, error);
  }

  list(): readonly CallCount[] {
    return [...this.#byProcedure.values()].flat();
  }
}
