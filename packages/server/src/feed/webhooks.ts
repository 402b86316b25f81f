/**
 * Sends the feed to the webhooks, on the coordinator. Each one has its own pace.
 *
 * Invariant: the stored position of a webhook passes an event only when the receiver has accepted
 * it. So the next coordinator may repeat events, and never leaves one out.
 */
import { createHash, randomBytes } from "node:crypto";
import type { WebhookInfo } from "@cfs/api";
import { BackOff, CfsError, Serial, shownText } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { changeFeedIn, noteProgress, shownName } from "@cfs/engine";
import type { Port, Ports } from "@cfs/engine";
import { webhooksMax } from "@cfs/namespace";
import type { Webhook } from "@cfs/namespace";
import { linesOfPage } from "@cfs/session";
import { deliver, shownSecret, webhookUrl } from "@cfs/rpc/webhook";
import type { Delivery } from "@cfs/rpc/webhook";
import type { Notices } from "./notices.ts";

export interface WebhooksParts {
  readonly notices: Notices;
  readonly engine: Ports<"shards" | "workers" | "feed">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** It waits for the receiver, and `next` follows it. */
interface Pending extends Delivery {
  readonly next: string;
  readonly count: number;
  readonly timeMs: number;
  readonly done: () => void;
}

interface Sender {
  readonly hook: Webhook;
  readonly pauses: BackOff;
  readonly stop: AbortController;
  position: string;
  storedMs: number;
  pending: Pending | null;
  notBeforeMs: number;
  running: Promise<unknown> | null;
  error: string;
  deliveredCount: number;
  failureCount: number;
}

const root = { uid: 0, gid: 0, groups: [] };
const eventsMax = 1_000;
/** A position that has passed only events of other paths is stored so seldom. */
const storeMs = 30_000;

export class Webhooks {
  readonly #parts: WebhooksParts;
  /** Null unless this node has the first shard. */
  #worker: ReturnType<Port<"workers">["add"]> | null = null;
  #closing: Promise<unknown> = Promise.resolve();
  readonly #senders = new Map<string, Sender>();
  readonly #turns = new Serial();

  constructor(parts: WebhooksParts) {
    this.#parts = parts;
  }

  /** For the coordinator, in each roster. The senders last as long as its tenure. */
  start(): void {
    const { workers, shards } = this.#parts.engine;
    if (this.#worker !== null) return this.#worker.resume();
    const end = (): void => this.#end();
    shards.tenures.at(0)?.over.then(end, end);
    // An `add` can have ended after the last tenure, and its webhook may be gone by now.
    this.#senders.clear();
    for (const hook of shards.first.state.feed.webhooks) this.#follow(hook);
    this.#worker = workers.add({
      name: "webhooks",
      task: "sends the feed of changes to the webhooks",
      intervalMs: 250,
      step: () => this.#step(),
      queue: () =>
        [...this.#senders.values()].flatMap(({ hook, pending, error }) =>
          error === "" ? [] : { id: pending, error: `${hook.name}: ${error}` },
        ),
      close: async () => void (await Promise.all([...this.#senders.values()].map(stop))),
    });
    this.#worker.start();
  }

  #follow(hook: Webhook): Sender {
    const counts = { storedMs: 0, notBeforeMs: 0, deliveredCount: 0, failureCount: 0 };
    const pace = { pauses: new BackOff(1_000, 60_000), stop: new AbortController() };
    const sender = { hook, position: hook.position, pending: null, running: null, error: "", ...counts, ...pace };
    this.#senders.set(hook.name, sender);
    return sender;
  }

  get list(): WebhookInfo[] {
    return [...this.#senders.values()].map(infoOf);
  }

  add(name: string, urlText: string, path: string): Promise<{ webhook: WebhookInfo; secret: string }> {
    return this.#turns.run(async () => {
      const { feed, shards } = this.#parts.engine;
      const url = webhookUrl(urlText);
      this.#mustFit(name);
      const hook = { name, url, path, secret: randomBytes(32), position: await feed.start() };
      await changeFeedIn(shards.first, { kind: "webhook", webhook: hook });
      this.#parts.notices.begin(name);
      const sender = this.#follow(hook);
      this.#worker?.start(0);
      return { webhook: infoOf(sender), secret: shownSecret(hook.secret) };
    });
  }

  #mustFit(name: string): void {
    const removal = { details: { next: "remove one with: cfs admin webhook remove NAME" } };
    if (!/^\w[\w.-]*$/.test(name)) throw new CfsError("INVALID", "the name of a webhook has letters, digits, and . _ - only");
    if (this.#senders.has(name)) throw new CfsError("EXISTS", `there is a webhook ${name}`, removal);
    if (this.#senders.size >= webhooksMax) throw new CfsError("NO_SPACE", `a cluster can have ${webhooksMax} webhooks at most`, removal);
  }

  async remove(name: string): Promise<void> {
    const sender = await this.#turns.run(async () => {
      const found = this.#senders.get(name);
      if (found === undefined)
        throw new CfsError("NOT_FOUND", `there is no webhook ${shownText(name)}`, { details: { next: "see: cfs admin webhook list" } });
      await changeFeedIn(this.#parts.engine.shards.first, { kind: "dropWebhook", name });
      this.#senders.delete(name);
      this.#parts.notices.forget(name);
      return found;
    });
    await stop(sender);
  }

  #step(): "done" | undefined {
    for (const sender of this.#senders.values()) {
      if (this.#worker === null || sender.running !== null || this.#parts.clock.monotonicMs() < sender.notBeforeMs) continue;
      sender.running = this.#worker.run(() => this.#send(sender)).finally(() => (sender.running = null));
    }
    return this.#senders.size === 0 ? "done" : undefined;
  }

  /** Until the receiver has all, or fails. */
  async #send(sender: Sender): Promise<void> {
    const { engine, clock } = this.#parts;
    const {
      hook,
      stop: { signal },
    } = sender;
    while (!signal.aborted) {
      if (sender.pending === null) {
        const page = await engine.feed.watch({ caller: root, path: hook.path, since: sender.position }, { waitMs: 500, eventsMax });
        noteProgress();
        const lines = linesOfPage(page);
        const { events: notices, done } = this.#parts.notices.waitingFor(hook.name, shownName(hook.path), eventsMax - page.events.length);
        const events = [...lines, ...notices];
        const body = JSON.stringify({ webhook: hook.name, events });
        const id = `msg_${createHash("sha256").update(body).digest("hex").slice(0, 32)}`;
        if (events.length > 0)
          sender.pending = { id, body, done, next: page.next, count: events.length, timeMs: page.events[0]?.timeMs ?? Date.now() };
        else {
          done();
          sender.position = page.next;
          if (clock.monotonicMs() > sender.storedMs + storeMs) await this.#store(sender);
          if (page.completeUntilMs > 0) return;
        }
      } else if (await this.#attempt(sender, sender.pending)) await this.#store(sender);
      else return;
    }
  }

  async #attempt(sender: Sender, pending: Pending): Promise<boolean> {
    const { clock, logger } = this.#parts;
    const { name, url, secret } = sender.hook;
    const error = await deliver(url, secret, pending, clock, sender.stop.signal).then(() => "", reasonOf);
    if (sender.stop.signal.aborted) return false;
    if (error !== "" && sender.error === "") logger.warn("a webhook fails; the server tries again", { webhook: name, reason: error });
    if (error === "" && sender.error !== "") logger.info("a webhook works again", { webhook: name });
    sender.error = error;
    if (error !== "") {
      sender.failureCount++;
      sender.notBeforeMs = clock.monotonicMs() + sender.pauses.next();
      return false;
    }
    sender.pauses.reset();
    pending.done();
    sender.deliveredCount += pending.count;
    [sender.position, sender.pending] = [pending.next, null];
    return true;
  }

  #store(sender: Sender): Promise<void> {
    const { engine, clock } = this.#parts;
    const { hook, position } = sender;
    sender.storedMs = clock.monotonicMs();
    return this.#turns.run(async () => {
      const stored = engine.shards.first.state.feed.webhooks.find(({ name }) => name === hook.name);
      if (this.#senders.get(hook.name) === sender && stored?.position !== position)
        await changeFeedIn(engine.shards.first, { kind: "webhook", webhook: { ...hook, position } });
    });
  }

  #end(): void {
    this.#closing = Promise.all([this.#closing, this.#worker?.close()]);
    this.#worker = null;
    this.#senders.clear();
  }

  async close(): Promise<void> {
    this.#end();
    await this.#closing;
  }
}

/** An error of several addresses has only a code. */
function reasonOf(reason: NodeJS.ErrnoException): string {
  return (reason.message || reason.code || "the request has failed").trim().slice(0, 300);
}

async function stop(sender: Sender): Promise<void> {
  sender.stop.abort();
  await sender.running;
}

function infoOf({ hook, position, pending, error, deliveredCount, failureCount }: Sender): WebhookInfo {
  const path = Buffer.from(hook.path || "/", "latin1").toString();
  const waitingMs = pending === null ? 0 : Math.max(0, Date.now() - pending.timeMs);
  return { name: hook.name, url: hook.url, path, position, waitingMs, error, deliveredCount, failureCount };
}
