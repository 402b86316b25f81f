/**
 * Finds nodes that answer but cannot work, and has all nodes treat them as down
 * (docs/adr/0098-half-dead-servers.md).
 *
 * The coordinator examines the nodes, itself included, and sends its findings with each checkup.
 * The next coordinator begins with the last ones. Like membership, they are hints: a wrong finding
 * costs time, and never data.
 */
import { CfsError, isDefect, Periodic } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import { rulesWithCheckups } from "@cfs/namespace";
import { noEpoch } from "../epoch-calls.ts";
import type { CallStreams } from "../peers/call-streams.ts";
import { Rest } from "../rest.ts";
import { faultTexts, findingsOf, isSenderAtFault } from "./exclusions.ts";
import type { Fault, Finding } from "./exclusions.ts";
import { HangWatch } from "./hang-watch.ts";
import type { HangWatchParts } from "./hang-watch.ts";
import { probePackets } from "./packet-probe.ts";

export interface CheckupsParts extends HangWatchParts {
  readonly replicas: Replicas;
  readonly streams: Pick<CallStreams, "call" | "reset">;
  /** Only for large calls, because a lost packet holds up all that follows on its stream. */
  readonly largeStreams: Pick<CallStreams, "call" | "reset" | "close">;
  /** The node is up, or only its exclusion speaks against that. */
  readonly isReachable: (node: number) => boolean;
  /** `why` continues "server 2 …", and is null when the exclusion ends. Also for this node. */
  readonly onExcluded: (node: number, why: string | null) => void;
  readonly logger: Logger;
}

export interface Checkup {
  /** Of the coordinator. */
  readonly term: number;
  readonly findings: readonly Finding[];
  readonly padding: Uint8Array | null;
}

interface CheckupReply extends Pick<Checkup, "padding"> {
  readonly hungMs: number;
}

const lookMs = 1_000;
/** With the wait for the first report, this is as long as a frozen node may be silent. */
const hungMsMax = 1_200;
/** Reports of one moment differ by less than the rest of `hungMsMax`. */
const suspectMs = 250;
/** It fills a jumbo frame. */
const padding = new Uint8Array(10 << 10);
/** With each look, beside the voters and the nodes with a finding. */
const probedNodesMax = 16;
/** If all ports lose packets, the role of the coordinator moves less and less often. */
const resignRestMs = 30_000;

export class Checkups {
  readonly #parts: CheckupsParts;
  readonly #looks: Periodic;
  readonly #resignations: Rest;
  /** By node, while its writes wait. */
  readonly #hungMs = new Map<number, number>();
  /** By node, unless its last large call has passed. */
  readonly #packets = new Map<number, "late" | "lost">();
  readonly #probing = new Set<number>();
  /** Of the newest coordinator that this node knows. */
  #term = 0;
  #lookCount = 0;
  #isLookLeftOut = false;
  #isClosed = false;
  readonly hangs: HangWatch;
  findings: readonly Finding[] = [];

  constructor(parts: CheckupsParts) {
    this.#parts = parts;
    this.hangs = new HangWatch(parts);
    this.#resignations = new Rest(parts.clock, resignRestMs);
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "examining the nodes failed" }, () => this.#look());
  }

  isExcluded(node: number): boolean {
    return this.findings.some((one) => one.node === node && one.isExcluded);
  }

  /** To be called before a stream to the drives of the node is opened. */
  mustNotBeExcluded(node: number): void {
    const found = this.findings.find((one) => one.node === node && one.isExcluded);
    if (found !== undefined) throw new CfsError("UNREACHABLE", `node ${node} ${faultTexts[found.fault]}`);
  }

  answer({ term, findings, padding: echo }: Checkup): CheckupReply {
    if (term >= this.#term && !this.#isClosed) {
      this.#term = term;
      this.#follow(findings);
    }
    return { hungMs: this.hangs.look(), padding: echo };
  }

  /** On the coordinator: a node has reported for how long its drives hang. */
  note(node: number, hungMs: number): void {
    if (!this.#isInCharge) return;
    if (this.#term < this.#parts.replicas.term) this.#inherit();
    this.#looks.start();
    if (hungMs > 0) this.#hungMs.set(node, hungMs);
    else if (!this.#hungMs.delete(node)) return;
    this.#judge();
  }

  get #isInCharge(): boolean {
    const { leader, self, term, map } = this.#parts.replicas;
    return (
      !this.#isClosed &&
      leader === self &&
      term >= this.#term &&
      map !== null &&
      map.nodes.length > 1 &&
      map.rulesVersion >= rulesWithCheckups
    );
  }

  /** A node that has won an election gets a new trial. */
  #inherit(): void {
    const { term, self } = this.#parts.replicas;
    this.#term = term;
    this.#hungMs.clear();
    this.#packets.clear();
    for (const { node, fault } of this.findings.filter((one) => one.isExcluded && one.node !== self)) {
      if (fault === "drives") this.#hungMs.set(node, hungMsMax);
      else this.#packets.set(node, "lost");
    }
    this.#judge();
  }

  get #others(): number[] {
    const { map, self } = this.#parts.replicas;
    return (map?.nodes ?? []).filter(({ number, state }) => number !== self && state !== "removed").map(({ number }) => number);
  }

  #look(): void | "done" {
    if (!this.#isInCharge) return "done";
    const { replicas, isReachable } = this.#parts;
    this.#isLookLeftOut = !this.#isLookLeftOut && replicas.driver.isResting && this.findings.length === 0;
    if (this.#isLookLeftOut) return;
    const [nodes, { voters, self }] = [this.#others.filter(isReachable), replicas];
    // A node that has died meanwhile is simply down.
    for (const known of [this.#hungMs, this.#packets])
      for (const node of known.keys()) if (node !== self && !nodes.includes(node)) known.delete(node);
    this.#judge();
    const stride = Math.ceil(nodes.length / probedNodesMax);
    this.#lookCount++;
    for (const [at, node] of nodes.entries()) {
      const isDue = (at + this.#lookCount) % stride === 0 || voters.includes(node) || this.findings.some((one) => one.node === node);
      if (isDue && !this.#probing.has(node)) this.#beside(this.#probe(node));
    }
  }

  async #probe(node: number): Promise<void> {
    const { streams, largeStreams, isReachable, clock } = this.#parts;
    const term = this.#term;
    const isWanted = (): boolean => this.#isInCharge && this.#term === term && isReachable(node);
    this.#probing.add(node);
    const result = await probePackets({
      sendLarge: () => this.#call(node, padding),
      sendSmall: () => this.#call(node, null),
      onLate: () => void this.#packets.set(node, this.#packets.get(node) ?? "late"),
      isWanted,
      clock,
    }).finally(() => this.#probing.delete(node));
    // TCP would try a stuck stream again only after longer and longer pauses.
    if (result !== "passed") largeStreams.reset(node);
    const wasLost = this.#packets.get(node) === "lost";
    if (!isWanted() || (wasLost && result !== "passed")) return;
    if (wasLost) streams.reset(node);
    if (result === "lost") this.#packets.set(node, result);
    else if (!this.#packets.delete(node)) return;
    this.#judge();
  }

  async #call(node: number, bytes: Uint8Array | null): Promise<void> {
    const checkup: Checkup = { term: this.#term, findings: this.findings, padding: bytes };
    const reply = await this.#parts[bytes === null ? "streams" : "largeStreams"].call(node, noEpoch, "checkup", [checkup]);
    this.note(node, (reply as CheckupReply).hungMs);
  }

  /** The next look repeats what fails. */
  #beside(work: Promise<void>): void {
    work.catch((reason: unknown) => {
      if (isDefect(reason)) throw reason;
      this.#parts.logger.debug("a node has missed a checkup", { reason: CfsError.from(reason).message });
    });
  }

  #judge(): void {
    const { replicas, isReachable } = this.#parts;
    const { voters, self } = replicas;
    const faults = new Map<number, Fault>();
    for (const [node, hungMs] of this.#hungMs) if (hungMs >= hungMsMax) faults.set(node, "drives");
    for (const [node, state] of this.#packets) if (state === "lost") faults.set(node, "packets");
    const isSuspect = (node: number): boolean => this.#packets.has(node) || (this.#hungMs.get(node) ?? 0) >= suspectMs;
    let findings = findingsOf({ voters, faults, isReachable, isSuspect, wasExcluded: (node) => this.isExcluded(node) });
    if (isSenderAtFault({ voters, faults }) && !this.#resignations.isOn) {
      this.#resignations.begin();
      findings = [{ node: self, fault: "packets", isExcluded: true }];
    }
    if (JSON.stringify(findings) === JSON.stringify(this.findings)) return;
    this.#follow(findings);
    for (const node of this.#others.filter(isReachable)) this.#beside(this.#call(node, null));
  }

  #follow(findings: readonly Finding[]): void {
    const before = this.findings.filter(({ isExcluded }) => isExcluded).map(({ node }) => node);
    this.findings = findings;
    for (const node of before) if (!this.isExcluded(node)) this.#change(node, null);
    for (const { node, fault, isExcluded } of findings) if (isExcluded && !before.includes(node)) this.#change(node, faultTexts[fault]);
  }

  #change(node: number, why: string | null): void {
    const { replicas, logger, onExcluded } = this.#parts;
    if (why === null) logger.info("a node is not excluded any more", { node });
    else logger.warn("a node answers but cannot work, so it counts as down", { node, why });
    if (node === replicas.self) replicas.standAside(why !== null);
    onExcluded(node, why);
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#parts.largeStreams.close();
    return this.#looks.close();
  }
}
