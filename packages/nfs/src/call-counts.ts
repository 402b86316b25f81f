/** Counts calls and their time by program, procedure and status. All three have few values. */

export interface CallCount {
  readonly program: string;
  readonly procedure: string;
  readonly status: string;
  count: number;
  seconds: number;
}

export class CallCounts {
  readonly #byProcedure = new Map<string, CallCount[]>();

  add(program: string, procedure: string, status: string, durationMs: number): void {
    let rows = this.#byProcedure.get(procedure);
    if (rows === undefined) this.#byProcedure.set(procedure, (rows = []));
    let row = rows.find((one) => one.status === status && one.program === program);
    if (row === undefined) rows.push((row = { program, procedure, status, count: 0, seconds: 0 }));
    row.count++;
    row.seconds += durationMs / 1000;
  }

  list(): readonly CallCount[] {
    return [...this.#byProcedure.values()].flat();
  }
}
