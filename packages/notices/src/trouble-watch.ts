/**
 * Turns looks at the health into troubles that begin, get worse and end. Pure. It reads from the
 * book what has begun, so another process goes on where this one has stopped.
 *
 * Invariant: a trouble ends only after an unbroken time in which each look has shown its end.
 */
import { shownText } from "@cfs/core";
import { keyOf, nextStamp, openTroubles } from "./book.ts";
import type { Account, Book, Trouble } from "./book.ts";

/** One cause, as a look shows it. */
export interface Finding extends Account {
  /** The keys of the faults that it explains, such as the servers of a lost rack. */
  readonly covers?: readonly string[];
  /** It often passes by itself, so it must last longer. */
  readonly isPassing?: boolean;
  /** It has lasted for minutes when it is found, so the guard against floods hardly delays it. */
  readonly isUrgent?: boolean;
  /** Its process ends after this look, so it cannot wait. */
  readonly isFinal?: boolean;
  /** The codes of the troubles that leave it behind, as a replaced drive leaves a rebuild. */
  readonly follows?: readonly string[];
}

/** What each message begins with. */
export interface Standing {
  /** Where a trouble is. Empty if it is on no single host. */
  readonly hostOf: (trouble: Trouble) => string;
  /** Such as "all files are readable". */
  readonly files: string;
  /** As the status has it, such as "2 drives, or 1 server". Null if that is not known. */
  readonly mayFail: { readonly drives: number; readonly text: string } | null;
}

export interface View {
  readonly standing: Standing;
  readonly findings: readonly Finding[];
  /** For a trouble without a finding: how it has ended. Null if this look cannot tell. */
  readonly endOf: (trouble: Trouble) => string | null;
  /** There is no warning, except for targets that fail. */
  readonly isWell: boolean;
  readonly isServing: boolean;
}

const [minuteMs, hourMs] = [60_000, 3_600_000];
/** For how long a finding must be seen, in sum. So one that comes and goes is reported too. */
const holdsMs = { usual: 30_000, uncovered: 2 * minuteMs, passing: 5 * minuteMs, following: 6 * hourMs };
const forgetMs = 5 * minuteMs;
/** The faults of one event show within a few seconds, and share a message. */
const togetherMs = 15_000;
const returnMs = 6 * hourMs;
const repeatMs = 24 * hourMs;
/** Further ones wait for an end. Warnings cannot crowd a critical one out. */
const openMax = { warning: 100, critical: 120 };
const consequencesMax = 6;

/** For how long a trouble must stay away before it has ended. */
export function quietMsOf({ returnCount }: Pick<Trouble, "returnCount">): number {
  return [30_000, 15 * minuteMs, hourMs][returnCount] ?? returnMs;
}

/** One line without control characters. */
export function lineOf(text: string, charsMax: number): string {
  const shown = shownText(text.slice(0, charsMax + 1));
  return (shown.length > charsMax ? `${shown.slice(0, charsMax - 1)}…` : shown).toWellFormed();
}

function accountOf({ code, subject, level, text, consequences: all, advice, command, manual, page }: Finding): Account {
  const more = all.length > consequencesMax ? [`and ${all.length - consequencesMax} more`] : [];
  const consequences = [...all.slice(0, consequencesMax).map((line) => lineOf(line, 200)), ...more];
  const texts = { text: lineOf(text, 700), advice: lineOf(advice, 400), command: lineOf(command, 300) };
  return { code, subject: subject.slice(0, 300), level, ...texts, consequences, manual, page };
}

/** Findings with one key are one trouble. The critical ones come first. */
function byKey(findings: readonly Finding[]): Map<string, Finding> {
  const sorted = findings.toSorted((one, other) => Number(other.level === "critical") - Number(one.level === "critical"));
  const joined = (first: Finding, next: Finding): Finding => ({ ...first, consequences: [...first.consequences, next.text] });
  return new Map(Array.from(Map.groupBy(sorted, keyOf), ([key, group]) => [key, group.reduce(joined)]));
}

/**
 * Those that are still critical become news again, all in one message and in their present words.
 */
function repeated(open: readonly Trouble[], found: ReadonlyMap<string, Finding>, stamp: number, nowMs: number): Trouble[] {
  const critical = open.flatMap((trouble) => {
    const finding = found.get(trouble.key);
    return trouble.level === "critical" && finding?.level === "critical" ? { trouble, finding } : [];
  });
  // A clock that was set back must not silence them.
  if (critical.every(({ trouble }) => Math.abs(nowMs - (trouble.raisedMs ?? trouble.beganMs)) < repeatMs)) return [];
  return critical.map(({ trouble, finding }) => ({ ...trouble, ...accountOf(finding), stamp, raisedMs: nowMs, sentTo: [] }));
}

interface Candidate {
  seenMs: number;
  absentMs: number;
  wasCovered: boolean;
}

export class TroubleWatch {
  readonly #candidates = new Map<string, Candidate>();
  /** For how long each open trouble has been over. */
  #overMs = new Map<string, number>();

  /** The last look has shown that it is over, so news of its begin would mislead. */
  isFading({ key }: Trouble): boolean {
    return this.#overMs.has(key);
  }

  /** Returns the troubles that change. Holds count `stepMs`, because the wall time can jump. */
  look(book: Book, view: View, nowMs: number, stepMs: number): Trouble[] {
    const known = new Map(book.troubles.rows.map((one) => [one.key, one]));
    const [found, open, stamp] = [byKey(view.findings), openTroubles(book), nextStamp(book, nowMs)];
    const covered = new Set(view.findings.flatMap(({ covers = [] }) => covers));
    const gone = open.filter(({ key }) => !found.has(key) && !covered.has(key));
    const news = [...found.values()].filter((one) => {
      const old = known.get(keyOf(one));
      return old?.end !== null || (old.level === "warning" && one.level === "critical");
    });
    this.#count(news, covered, stepMs);
    let openCount = open.length;
    const due = this.#due(news, gone).filter((one) => known.get(keyOf(one))?.end === null || openCount++ < openMax[one.level]);
    const begun = due.map((one) => this.#begin(one, known.get(keyOf(one)), stamp, nowMs));
    const waiting = news.filter((one) => !due.includes(one));
    const ended = this.#ends(gone, view, stepMs)
      .filter(({ trouble }) => !waiting.some(({ follows }) => follows?.includes(trouble.code)))
      .map(({ trouble, text, overMs }): Trouble => {
        const end = { timeMs: Math.max(trouble.beganMs, Math.round(nowMs - overMs)), text: lineOf(text, 300) };
        return { ...trouble, stamp, end, consequences: [], advice: "", command: "", sentTo: [] };
      });
    // If what waits passed in silence, no later message could say that all is well.
    if (waiting.length > 0 && begun.length === 0 && ended.length === open.length && open.length < openMax.warning) return [];
    for (const { key } of ended) this.#overMs.delete(key);
    return [...begun, ...repeated(open, found, stamp, nowMs), ...ended];
  }

  #count(news: readonly Finding[], covered: ReadonlySet<string>, stepMs: number): void {
    for (const [key, one] of this.#candidates) if ((one.absentMs += stepMs) > forgetMs) this.#candidates.delete(key);
    const keys = new Set(news.map(keyOf));
    for (const key of covered) if (!keys.has(key)) this.#candidates.set(key, { seenMs: 0, absentMs: 0, wasCovered: true });
    for (const key of keys) {
      const { seenMs = -stepMs, wasCovered = false } = this.#candidates.get(key) ?? {};
      this.#candidates.set(key, { seenMs: seenMs + stepMs, absentMs: 0, wasCovered });
    }
  }

  #due(news: readonly Finding[], gone: readonly Trouble[]): Finding[] {
    const leftMs = (one: Finding): number => {
      const { seenMs = 0, wasCovered = false } = this.#candidates.get(keyOf(one)) ?? {};
      if (one.isFinal === true) return 0;
      if (one.level === "critical") return holdsMs.usual - seenMs;
      if (gone.some(({ code }) => one.follows?.includes(code))) return holdsMs.following - seenMs;
      // The servers of a rack come back one by one.
      return holdsMs[one.isPassing === true ? "passing" : wasCovered ? "uncovered" : "usual"] - seenMs;
    };
    const ripe = news.filter((one) => leftMs(one) <= 0);
    // Several faults together make files unreadable, and only one of them is called critical.
    const withinMs = ripe.some(({ level }) => level === "critical") ? holdsMs.usual : togetherMs;
    return ripe.length > 0 ? news.filter((one) => leftMs(one) <= withinMs) : [];
  }

  #begin(finding: Finding, old: Trouble | undefined, stamp: number, nowMs: number): Trouble {
    const key = keyOf(finding);
    const beganMs = Math.max(0, Math.round(nowMs - (this.#candidates.get(key)?.seenMs ?? 0)));
    this.#candidates.delete(key);
    const fresh = { ...accountOf(finding), key, stamp, beganMs, raisedMs: nowMs, end: null, returnCount: 0, sentTo: [] };
    if (old === undefined) return fresh;
    if (old.end === null) return { ...fresh, beganMs: old.beganMs, returnCount: old.returnCount };
    return beganMs - old.end.timeMs < returnMs + quietMsOf(old) ? { ...fresh, returnCount: old.returnCount + 1 } : fresh;
  }

  #ends(gone: readonly Trouble[], { endOf }: View, stepMs: number): { trouble: Trouble; text: string; overMs: number }[] {
    const over = gone.flatMap((trouble) => {
      const text = endOf(trouble);
      return text === null ? [] : { trouble, text, overMs: (this.#overMs.get(trouble.key) ?? -stepMs) + stepMs };
    });
    this.#overMs = new Map(over.map(({ trouble, overMs }) => [trouble.key, overMs]));
    const within = (ms: number): typeof over => over.filter(({ trouble, overMs }) => overMs + ms >= quietMsOf(trouble));
    return within(0).length > 0 ? within(togetherMs) : [];
  }
}
