/**
 * One copy of the book, with the commands on its targets and the deliveries to them. Its owner
 * stores the book, and calls `look` while this process is the one that sends.
 *
 * There is no queue: a message has all troubles whose present stamp its target has not got.
 * Invariant: a trouble counts as sent only after the receiver has accepted it.
 */
import { isDeepStrictEqual } from "node:util";
import { CfsError, isDefect, waitAtMost, wallMs } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { isBlank } from "./blank-targets.ts";
import { emptyBook, keyOf, liveTargets, mergeBooks, nextStamp, openTroubles, withRows } from "./book.ts";
import type { Book, Kind, Route, Target, Trouble } from "./book.ts";
import { failure } from "./failure.ts";
import { messageOf, testMessage } from "./message.ts";
import type { Message, Source } from "./message.ts";
import { checkedTarget } from "./new-target.ts";
import type { NewTarget } from "./new-target.ts";
import { Pace } from "./pace.ts";
import { TroubleWatch } from "./trouble-watch.ts";
import type { View } from "./trouble-watch.ts";

/** Rejects if nobody has got the message. Resolves with an error if only some have. */
export type Send = (kind: Kind, route: Route, message: Message, signal: AbortSignal) => Promise<CfsError | null>;

export interface NotifierParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly source: () => Source;
  /** Stores the book around a delivery. It waits only a moment, and never fails. */
  readonly keep: () => Promise<void>;
  /** Default: by the network. */
  readonly send?: Send;
  /** Cuts deliveries off. */
  readonly signal?: AbortSignal;
}

/** As NoticeTarget in notices.proto. */
export interface TargetState {
  readonly name: string;
  readonly kind: Kind | "teams";
  readonly address: string;
  readonly sentMs: number;
  readonly error: string;
  readonly waitingCount: number;
}

export const lookMs = 5_000;
/** The code of the trouble that a target fails. Its subject is the name. */
export const failingCode = "notice-fails";

const targetsMax = 16;
const closeWaitMs = 2_000;
/** One lost heartbeat is no news. */
const missedBeatsMax = 2;
const lostKey = "the key that has sealed its address is lost";
const notRestored = "a restore brings back neither its URL nor its password";

/** A target that works again needs no news of its own failure. */
const concerns = ({ key }: Target, { code, subject }: Trouble): boolean => code !== failingCode || subject !== key;

function byNetwork(clock: Clock): Send {
  return async (kind, route, message, signal) => {
    if (kind === "mail") return (await import("./send-mail.ts")).sendMail(clock, route, message, signal);
    await (await import("./send-web.ts")).sendWeb(clock, kind, route, message, signal);
    return null;
  };
}

export class Notifier {
  readonly counts: Record<"sent" | "failed", number> = { sent: 0, failed: 0 };
  readonly #parts: NotifierParts;
  readonly #stop = new AbortController();
  /** Both by the id of the target. */
  readonly #paces = new Map<number, Pace>();
  readonly #running = new Map<number, Promise<void>>();
  #book: Book = emptyBook;
  #watch = new TroubleWatch();
  #lookedMs = -Infinity;

  constructor(parts: NotifierParts) {
    this.#parts = parts;
  }

  /** It stays the same object until its content changes. */
  get book(): Book {
    return this.#book;
  }

  merge(other: Book): void {
    const merged = mergeBooks(this.#book, other);
    if (!isDeepStrictEqual(merged, this.#book)) this.#book = merged;
  }

  get #signal(): AbortSignal {
    return AbortSignal.any([this.#stop.signal, this.#parts.signal].filter((one) => one !== undefined));
  }

  get #stamp(): number {
    return nextStamp(this.#book, wallMs(this.#parts.clock));
  }

  get #addedTargets(): Target[] {
    return liveTargets(this.#book).filter((one) => !isBlank(one));
  }

  list(): TargetState[] {
    return liveTargets(this.#book).map((target) => {
      const { key: name, id, kind, shown: address, route, outcome } = target;
      const sentMs = Math.max(outcome.sentMs, this.#paces.get(id)?.sentWallMs ?? 0);
      return {
        name,
        kind: (typeof route === "object" ? route?.form : undefined) ?? kind,
        address,
        sentMs,
        error: isBlank(target) ? notRestored : typeof route === "string" ? lostKey : outcome.error,
        waitingCount: this.#newsFor(target).length,
      };
    });
  }

  #named(name: string): Target {
    const all = liveTargets(this.#book);
    const target = all.find(({ key }) => key === name);
    if (target !== undefined) return target;
    const next = all.length === 0 ? "add one first" : `use one of: ${all.map(({ key }) => key).join(", ")}`;
    throw new CfsError("NOT_FOUND", "no target of notices has this name", { details: { next } });
  }

  /** Throws if the target has no place. */
  #replacedBy({ name, replaces }: NewTarget): Target | undefined {
    const all = liveTargets(this.#book);
    const old = all.find(({ key }) => key === name);
    if (old !== undefined && isBlank(old)) return undefined;
    if (old !== undefined && !replaces)
      throw new CfsError("EXISTS", `the target ${name} exists`, { details: { next: "to change it, add --replace" } });
    if (old === undefined && all.length >= targetsMax)
      throw failure(`there are ${targetsMax} targets already, which is the limit`, "remove one");
    return old;
  }

  /** Only a target that has accepted a test is added. */
  async add(request: NewTarget): Promise<void> {
    const checked = { ...checkedTarget(request), key: request.name };
    this.#replacedBy(request);
    const { error } = await this.#send(checked, (source) => testMessage(source, request.name, this.#stamp));
    if (error !== null) throw error;
    const stamp = this.#stamp;
    const id = this.#replacedBy(request)?.id ?? stamp;
    this.#paces.delete(id);
    this.#book = withRows(this.#book, {
      targets: [{ ...checked, id, stamp, outcome: { stamp, sentMs: wallMs(this.#parts.clock), error: "" } }],
    });
  }

  async test(name: string): Promise<void> {
    const target = this.#named(name);
    const { isSent, error } = await this.#send(target, (source) => testMessage(source, name, this.#stamp));
    this.#noteOutcome(target, isSent, error);
    if (error !== null) throw error;
    // What waits need not sit out its pause.
    this.#paces.delete(target.id);
  }

  remove(name: string): void {
    const [target, stamp] = [this.#named(name), this.#stamp];
    // Without a target nobody looks, so a later one would hear of ends that are long past.
    const unwatched = this.#addedTargets.every((one) => one === target) ? openTroubles(this.#book) : [];
    this.#book = withRows(this.#book, {
      targets: [{ ...target, stamp, route: null, shown: "", outcome: { stamp, sentMs: 0, error: "" } }],
      troubles: unwatched.map((one) => ({ ...one, stamp, end: { timeMs: 0, text: "" } })),
    });
  }

  #newsFor(target: Target): Trouble[] {
    const isNew = ({ sentTo, end, stamp }: Trouble): boolean => !sentTo.includes(target.id) && (end === null || stamp > target.id);
    if (target.kind === "heartbeat" || isBlank(target)) return [];
    return this.#book.troubles.rows.filter((one) => isNew(one) && concerns(target, one));
  }

  /** To be called every `lookMs`. It waits for no delivery. */
  look(view: View): void {
    const { clock } = this.#parts;
    const [nowMs, targets] = [clock.monotonicMs(), this.#addedTargets];
    if (targets.length === 0) return;
    // Another process has looked meanwhile, or nobody.
    if (nowMs - this.#lookedMs > 12 * lookMs) this.#watch = new TroubleWatch();
    const troubles = this.#watch.look(this.#book, view, wallMs(clock), Math.min(2 * lookMs, nowMs - this.#lookedMs));
    this.#lookedMs = nowMs;
    if (troubles.length > 0) this.#book = withRows(this.#book, { troubles });
    for (const id of this.#paces.keys()) if (!targets.some((target) => target.id === id)) this.#paces.delete(id);
    const urgentKeys = new Set(view.findings.filter(({ isUrgent }) => isUrgent === true).map(keyOf));
    for (const target of targets.filter(({ id }) => !this.#running.has(id))) {
      const pace = this.#paces.get(target.id) ?? new Pace();
      this.#paces.set(target.id, pace);
      const news = this.#newsFor(target).filter((one) => !this.#watch.isFading(one));
      const isUrgent = news.some(({ key, level, end }) => (level === "critical" || urgentKeys.has(key)) && end === null);
      const isDue = target.kind === "heartbeat" ? view.isServing && pace.mayBeat(nowMs) : news.length > 0 && pace.maySend(nowMs, isUrgent);
      if (!isDue) continue;
      const delivery = target.kind === "heartbeat" ? this.#beat(target, pace) : this.#deliver(target, pace, news, view);
      this.#running.set(
        target.id,
        delivery.finally(() => this.#running.delete(target.id)),
      );
    }
  }

  async #beat(target: Target, pace: Pace): Promise<void> {
    const { isSent, error } = await this.#send(target, (source) => testMessage(source, target.key, 0));
    pace.note(this.#parts.clock, isSent);
    // A heartbeat that works writes nothing to the drives.
    if (isSent ? target.outcome.error !== "" : pace.failureCount > missedBeatsMax) this.#noteOutcome(target, isSent, error);
  }

  async #deliver(target: Target, pace: Pace, news: readonly Trouble[], view: View): Promise<void> {
    const { keep, clock, logger } = this.#parts;
    const others = openTroubles(this.#book).filter((one) => !news.includes(one) && concerns(target, one));
    // Whoever takes over must know what has begun, or its end would never be reported.
    await keep();
    const { isSent, error } = await this.#send(target, (source) => messageOf(source, target.id, news, others, view));
    pace.note(clock, isSent);
    if (isSent) {
      logger.info("a notice was sent", { target: target.key, changes: news.length });
      const sent = this.#book.troubles.rows.filter((one) => news.some(({ key, stamp }) => key === one.key && stamp === one.stamp));
      const ids = liveTargets(this.#book)
        .map(({ id }) => id)
        .sort((one, other) => one - other);
      this.#book = withRows(this.#book, {
        troubles: sent.map((one) => ({ ...one, sentTo: ids.filter((id) => id === target.id || one.sentTo.includes(id)) })),
      });
    }
    this.#noteOutcome(target, isSent, error);
    await keep();
  }

  async #send(
    { kind, route }: Pick<Target, "kind" | "route">,
    write: (source: Source) => Message,
  ): Promise<{ isSent: boolean; error: CfsError | null }> {
    const { clock, source, send = byNetwork(clock) } = this.#parts;
    try {
      if (isBlank({ route })) throw failure(notRestored, "add the target again");
      if (route === null || typeof route === "string") throw failure(lostKey, "add the target again, with --replace");
      const message = write({ ...source(), ...(route.dashboard !== "" && { dashboard: route.dashboard }) });
      const error = await send(kind, route, message, this.#signal);
      this.counts.sent++;
      return { isSent: true, error };
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      this.counts.failed++;
      return { isSent: false, error: CfsError.from(reason) };
    }
  }

  #noteOutcome({ key, stamp, route }: Target, isSent: boolean, reason: CfsError | null): void {
    const { clock, logger } = this.#parts;
    const [target, error] = [this.#book.targets.rows.find((one) => one.key === key && one.stamp === stamp), reason?.text ?? ""];
    // A stop and a lost key are faults of this process, and not of the target.
    if (target === undefined || typeof route === "string" || (!isSent && (this.#signal.aborted || error === target.outcome.error))) return;
    if (error !== "") logger.warn("a target of notices fails", { target: key, reason: error });
    const outcome = { stamp: this.#stamp, sentMs: isSent ? wallMs(clock) : target.outcome.sentMs, error };
    this.#book = withRows(this.#book, { targets: [{ ...target, outcome }] });
  }

  async whenIdle(): Promise<void> {
    await Promise.all(this.#running.values());
  }

  /** A delivery that is cut off may be repeated, so it gets a moment. */
  async close(): Promise<void> {
    await waitAtMost(this.#parts.clock, closeWaitMs, this.whenIdle());
    this.#stop.abort();
    await this.whenIdle();
  }
}
