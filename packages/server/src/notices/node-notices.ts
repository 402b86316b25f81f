/**
 * The notices of one node. Each node has the whole book, and one of those that reach each other
 * sends. That one exchanges the book with all others after each change.
 *
 * Invariants: nothing here needs a majority. Before the first target there is no timer, no file and
 * no call.
 */
import { hostname } from "node:os";
import type { AdminService, NoticeBook, NoticeListReply, Reason } from "@cfs/api";
import { CfsError, Periodic, waitAtMost } from "@cfs/core";
import { Copies, decodeBook, encodeBook, failingCode, isBlank, liveTargets, lookMs, Notifier } from "@cfs/notices";
import type { Send, Source } from "@cfs/notices";
import type { Handlers } from "@cfs/rpc";
import { reason } from "../admin/reasons.ts";
import { NoticeFiles } from "./notice-files.ts";
import type { NoticeFilesParts } from "./notice-files.ts";
import type { ClusterSight } from "./standing.ts";
import { clusterView, ownView, senderOf } from "./verdict-view.ts";
import type { Neighbourhood } from "./verdict-view.ts";

export interface NodeNoticesParts extends NoticeFilesParts {
  readonly neighbourhood: () => Neighbourhood;
  /** Null unless this node coordinates, with a majority. */
  readonly sight: () => ClusterSight | null;
  /** What this node sees without a coordinator. */
  readonly ownReasons: () => readonly Reason[];
  readonly call: (node: number, request: NoticeBook, timeoutMs: number) => Promise<NoticeBook>;
  readonly send?: Send;
}

const callMs = 5_000;
/** A new sender first learns from the voters what was sent. */
const settleMs = 2 * callMs;
const keepWaitMs = 2_000;
/** Each has its own handshake. The voters come first. */
const callsAtOnce = 8;
/** A server can restart between two looks, and have lost what its drives did not take. */
const refreshMs = 3_600_000;

export function sourceOf(clusterId: string, self: number): Source {
  const name = `cluster ${clusterId.slice(0, 8)}`;
  return { name, sender: `server ${self} on ${hostname()}`, dashboard: "", statusCommand: "cfs admin status" };
}

export class NodeNotices {
  readonly notifier: Notifier;
  /** The origin of this node's dashboard. Empty without one. */
  dashboard = "";
  readonly #parts: NodeNoticesParts;
  readonly #files: NoticeFiles;
  readonly #peers: Copies<number>;
  readonly #looks: Periodic;
  #reading: Promise<void> = Promise.resolve();
  #sendsSinceMs = Infinity;
  #refreshedMs = -Infinity;
  #isClosed = false;

  constructor(parts: NodeNoticesParts) {
    const { self, call, clock, logger } = parts;
    const notifier = new Notifier({ ...parts, source: () => this.#source, keep: () => this.#keep() });
    this.#parts = parts;
    this.notifier = notifier;
    this.#files = new NoticeFiles(parts, notifier);
    this.#peers = new Copies({
      clock,
      book: () => notifier.book,
      write: async (node, book) => notifier.merge(decodeBook((await call(node, { node: self, book: encodeBook(book) }, callMs)).book)),
      onFailure: (node, { text }) => logger.debug("the notices were not exchanged with a node", { node, reason: text }),
    });
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "looking for notices failed" }, () => this.look());
  }

  /** The node takes part in its cluster now. */
  start(): void {
    this.#reading = waitAtMost(
      this.#parts.clock,
      callMs,
      this.#files.read(() => this.#looks.start()),
    );
  }

  get #source(): Source {
    const { self, secretPlace } = this.#parts;
    return { ...sourceOf(secretPlace.clusterId, self), dashboard: this.dashboard };
  }

  get #partners(): number[] {
    const [{ self }, around] = [this.#parts, this.#parts.neighbourhood()];
    const sender = senderOf(around);
    if (sender !== self) return sender === null ? [] : [sender];
    return [...new Set([...around.voters, ...around.nodes])].filter((node) => node !== self && around.isUp(node));
  }

  async #keep(waitMs: number = keepWaitMs): Promise<void> {
    await this.#reading;
    if (this.#isClosed || this.notifier.book.targets.rows.length === 0) return;
    this.#looks.start();
    await waitAtMost(this.#parts.clock, waitMs, Promise.all([this.#files.save(), this.#peers.update(this.#partners, callsAtOnce)]));
  }

  async look(): Promise<void> {
    const { self, neighbourhood, sight, ownReasons, clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#refreshedMs > refreshMs) {
      this.#refreshedMs = nowMs;
      this.#peers.forget();
    }
    this.#sendsSinceMs = senderOf(neighbourhood()) === self ? Math.min(nowMs, this.#sendsSinceMs) : Infinity;
    // A server that has just come back may know what was sent meanwhile.
    await this.#keep();
    if (nowMs - this.#sendsSinceMs < settleMs || liveTargets(this.notifier.book).length === 0) return;
    const seen = sight();
    this.notifier.look(seen === null ? ownView(self, hostname(), ownReasons()) : clusterView(seen));
  }

  /** For another node. */
  async exchange({ node, book }: NoticeBook): Promise<NoticeBook> {
    const { self, neighbourhood } = this.#parts;
    if (node === self || !neighbourhood().nodes.includes(node))
      throw new CfsError("NOT_PERMITTED", "only another server of this cluster gets the notices");
    await this.#reading;
    this.notifier.merge(decodeBook(book));
    const reply = { node: self, book: encodeBook(this.notifier.book) };
    this.#peers.noteCurrent(node);
    this.#looks.start();
    if (!this.#isClosed) await waitAtMost(this.#parts.clock, keepWaitMs / 2, this.#files.save());
    return reply;
  }

  /** For the verdict. */
  get reasons(): Reason[] {
    const blank = liveTargets(this.notifier.book).flatMap((one) => (isBlank(one) ? one.key : []));
    const failing = this.notifier
      .list()
      .filter(({ name, error }) => error !== "" && !blank.includes(name))
      .map(({ name: subject, error }) => {
        const command = `cfs admin notify test ${subject}`;
        return reason(failingCode, `notices do not reach ${subject}: ${error}`, {
          subject,
          command,
          advice: `when that is corrected: ${command}`,
        });
      });
    if (blank.length === 0) return failing;
    const text = `since the restore from the bucket, these targets get no notices: ${blank.join(", ")}`;
    const advice = "add each again under its name with cfs admin notify add, or drop it with cfs admin notify remove";
    return [...failing, reason("notices-not-restored", text, { advice })];
  }

  async #answer(work?: () => void | Promise<void>): Promise<NoticeListReply> {
    await this.#reading;
    await work?.();
    return { targets: this.notifier.list() };
  }

  async #mustKeep(): Promise<void> {
    await this.#keep(callMs);
    if (this.#files.isKept) return;
    const next = "it tries again by itself; see its log, and: cfs admin drive list";
    throw new CfsError("IO", `the change is in effect, but server ${this.#parts.self} has not stored it on a drive yet`, {
      details: { next },
    });
  }

  get calls(): Pick<Handlers<AdminService>, "noticeAdd" | "noticeList" | "noticeTest" | "noticeRemove"> {
    const { notifier } = this;
    return {
      noticeList: () => this.#answer(),
      noticeTest: ({ name }) => this.#answer(() => notifier.test(name)),
      noticeAdd: (request) =>
        this.#answer(async () => {
          await this.#files.mustHaveKey();
          await notifier.add(request);
          await this.#mustKeep();
        }),
      noticeRemove: ({ name }) =>
        this.#answer(() => {
          notifier.remove(name);
          return this.#mustKeep();
        }),
    };
  }

  async close(): Promise<void> {
    await this.#looks.close();
    await this.notifier.close();
    this.#isClosed = true;
  }
}
