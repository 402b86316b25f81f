/**
 * What each node reports about its drives, as the coordinator has received it last.
 *
 * The coordinator asks every second. With each question a node learns which of its drives leave,
 * and which errors reads have found on them. So a node that was away misses nothing.
 */
import { maintenanceService } from "@cfs/api";
import type { DriveErrors, ReportReply, ReportRequest } from "@cfs/api";
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { DiskRegistry, NodeCalls, OwnReport } from "@cfs/drives";
import type { DriveTable } from "@cfs/engine";
import type { ConnectionReport } from "@cfs/rpc";
import type { Finding } from "../half-dead/exclusions.ts";
import type { CopyNeed } from "./copy-need.ts";
import { DiskExchange } from "./disk-exchange.ts";

/** The hot streams of the cluster. Each stands once, with the node that has accepted it. */
export interface ConnectionDetails {
  readonly count: number;
  /** In a large cluster it has fewer than `count`. */
  readonly list: readonly (ConnectionReport & { readonly node: number })[];
}

export interface NodeReportsParts {
  readonly table: Pick<DriveTable, "nodes" | "records" | "suspects" | "others">;
  readonly self: number;
  readonly ownReport: OwnReport;
  readonly disks: DiskRegistry;
  readonly replicas: { readonly voters: readonly number[] };
  readonly need: CopyNeed;
  readonly calls: NodeCalls;
  readonly findings: () => readonly Finding[];
  readonly clock: Clock;
  readonly logger: Logger;
}

const intervalMs = 1_000;
const timeoutMs = 5_000;
/** Of all nodes together, so that a status fits into one message. */
const listedConnectionsMax = 4_000;

export class NodeReports {
  /** It outlasts the roster. */
  readonly disks: DiskRegistry;
  readonly #parts: NodeReportsParts;
  readonly #diskExchange: DiskExchange;
  readonly #replies = new Map<number, ReportReply>();
  readonly #repliedMs = new Map<number, number>();
  /** By node: its last reply that lists connections. */
  readonly #listings = new Map<number, ReportReply>();
  /** By drive: errors that its node does not know yet. */
  readonly #errors = new Map<string, DriveErrors>();
  readonly #asking = new Map<number, Promise<void>>();
  readonly #rounds: Periodic;
  #need: CopyNeed["now"] = { copiesMin: 0, mayReduceCopies: false };

  constructor(parts: NodeReportsParts) {
    this.#parts = parts;
    this.disks = parts.disks;
    this.#diskExchange = new DiskExchange(parts.disks);
    this.#rounds = new Periodic(parts, { intervalMs, failure: "asking the nodes for their drives failed" }, () => this.#round());
    this.#rounds.start(0);
  }

  /** Null when the node has not answered since this one began to serve. */
  of(node: number): ReportReply | null {
    return node === this.#parts.self ? this.#parts.ownReport.now : (this.#replies.get(node) ?? null);
  }

  /** Of the report that `of` returns. */
  ageMsOf(node: number): number {
    const nowMs = this.#parts.clock.monotonicMs();
    return node === this.#parts.self ? 0 : nowMs - (this.#repliedMs.get(node) ?? nowMs);
  }

  /** This node, and the others that answer. */
  get nodes(): readonly number[] {
    const { self, table } = this.#parts;
    return [self, ...table.others.list.filter(({ link }) => link.isOpen).map(({ node }) => node)];
  }

  /** They may count as down, but can still report which drive is the cause. */
  get hungNodes(): readonly number[] {
    return this.#parts.findings().flatMap(({ node, fault }) => (fault === "drives" ? node : []));
  }

  /** The nodes that answer and can issue certificates, as far as that is known. */
  get issuers(): readonly number[] {
    return this.nodes.filter((node) => this.of(node)?.isAuthorityLocked !== true);
  }

  /** The background work that has waited for some seconds, on the nodes that answer. */
  get workWaits(): (ReportReply["waits"][number] & { readonly node: number })[] {
    return this.nodes.flatMap((node) => this.of(node)?.waits.map((wait) => ({ ...wait, node })) ?? []);
  }

  /** What the nodes had accepted when they last measured. */
  get connections(): ConnectionDetails {
    return {
      count: this.nodes.reduce((sum, node) => sum + (this.#listings.get(node)?.connectionCount ?? 0), 0),
      list: this.nodes.flatMap((node) => this.#listings.get(node)?.connections.map((connection) => ({ node, ...connection })) ?? []),
    };
  }

  noteError(driveId: string, kind: "readErrors" | "checksumErrors"): void {
    const before = this.#errors.get(driveId) ?? { driveId, readErrors: 0, checksumErrors: 0 };
    this.#errors.set(driveId, { ...before, [kind]: before[kind] + 1 });
  }

  get #members(): number[] {
    return this.#parts.table.nodes.flatMap(({ number, state }) => (state === "removed" ? [] : number));
  }

  /** A node that hangs does not hold up the questions to the others. */
  async #round(): Promise<void> {
    this.#need = this.#parts.need.now;
    this.disks.keepOnly(this.#members);
    for (const node of [...this.nodes, ...this.hungNodes]) {
      if (!this.#asking.has(node))
        this.#asking.set(
          node,
          this.ask(node).finally(() => this.#asking.delete(node)),
        );
    }
    const drives = this.nodes.flatMap((node) => this.of(node)?.drives ?? []);
    this.#parts.table.suspects = new Set(drives.filter(({ state }) => state === "DRIVE_SUSPECT").map(({ driveId }) => driveId));
    await this.#parts.need.refresh();
  }

  /** Never rejects: the last report stays. */
  async ask(node: number, mustMeasure = false): Promise<void> {
    const { table, self, ownReport, calls, logger } = this.#parts;
    const records = table.records.filter((record) => record.node === node);
    const idsOf = (state: string): string[] => records.filter((record) => record.state === state).map(({ id }) => id);
    const errors = records.flatMap(({ id }) => this.#errors.get(id) ?? []);
    for (const { driveId } of errors) this.#errors.delete(driveId);
    const connectionsMax = mustMeasure ? Math.ceil(listedConnectionsMax / this.nodes.length) : 0;
    const classes = records.flatMap(({ id, state, driveClass }) =>
      driveClass === undefined || state === "removed" ? [] : { driveId: id, driveClass },
    );
    const drives = { leavingIds: idsOf("draining"), removedIds: idsOf("removed"), errors, classes };
    const disks = this.#diskExchange.question(node, node !== self && this.#parts.replicas.voters.includes(node) ? this.#members : null);
    const request: ReportRequest = { ...drives, ...disks, ...this.#need, permitsOneCopy: false, mustMeasure, connectionsMax };
    try {
      const reply = await (node === self ? ownReport.answer(request) : calls.call(node, maintenanceService.report, request, timeoutMs));
      this.#replies.set(node, reply);
      if (node !== self) this.#diskExchange.answered(node, disks, reply);
      this.#repliedMs.set(node, this.#parts.clock.monotonicMs());
      if (mustMeasure) this.#listings.set(node, reply);
    } catch (reason) {
      logger.debug("a node did not report its drives", { node, reason: CfsError.from(reason).message });
    }
  }

  async close(): Promise<void> {
    await this.#rounds.close();
    await Promise.all(this.#asking.values());
  }
}
