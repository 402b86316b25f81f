/** The problems of a check, within limits. Those that can be repaired have a limit of their own. */
import type { CheckLimits, CheckRun, Findings, Problem, ProblemMend } from "./check.ts";

/** Of all listed repairs: about 30 MiB. */
const weightMax = 100_000;

/** Items with lists inside count as many as they hold. */
export function weightOfMend(item: ProblemMend): number {
  if (item.kind === "segment") return 1 + item.refs.length / 8;
  if (item.kind === "extentBytes") return 1 + item.bytes.length / 8;
  return item.kind === "regions" ? 1 + item.indexes.length / 8 : 1;
}

export class FindingList implements Findings {
  readonly limits: CheckLimits;
  readonly problems: Problem[] = [];
  unlistedCount = 0;
  /** Several stages can meet the same damaged record. */
  readonly #records = new Set<string>();
  #mendableCount = 0;
  #weight = 0;

  constructor(limits: CheckLimits) {
    this.limits = limits;
  }

  get isFull(): boolean {
    return this.unlistedCount > 0;
  }

  #note(problem: Problem): void {
    const { shard, what, id, mends } = problem;
    if (what === "record" && this.#records.has(`${shard} ${id}`)) return;
    const alikeCount = mends.length > 0 ? this.#mendableCount : this.problems.length - this.#mendableCount;
    if (alikeCount >= this.limits.problemsMax || (mends.length > 0 && this.#weight >= weightMax)) return void this.unlistedCount++;
    if (what === "record") this.#records.add(`${shard} ${id}`);
    this.problems.push(problem);
    this.#mendableCount += Number(mends.length > 0);
    for (const mend of mends) this.#weight += weightOfMend(mend) - 1;
  }

  reporter(shard: number): CheckRun["report"] {
    return (what, id, message, ...mends) => this.#note({ shard, what, id: String(id), message, mends });
  }

  add({ problems, unlistedCount }: Findings): void {
    for (const problem of problems) this.#note(problem);
    this.unlistedCount += unlistedCount;
  }
}
