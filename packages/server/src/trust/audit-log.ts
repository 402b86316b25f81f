/**
 * `audit.log` on each drive of a node: who did what to the cluster, and who was rejected.
 *
 * Each line carries a hash of all before it (audit-chain.ts in trust). Rejections can come from
 * anybody at any rate: of each minute only the first ones get a line, and the next line counts the
 * others.
 * Invariant: lines are written in order, and `write` resolves when its line is on the drives.
 */
import { constants, open, readFile } from "node:fs/promises";
import { CfsError, Serial, waitAtMost } from "@cfs/core";
import { isInPlace, mustBeInPlace, writePrivate } from "@cfs/drives";
import type { TextCipher } from "@cfs/storage";
import { auditLine, auditStart, verifyAudit } from "@cfs/trust";
import type { AuditFact, AuditPlace } from "@cfs/trust";
import type { SecretsFilesParts } from "./secrets-files.ts";

export const auditName = "audit.log";
const writeWaitMs = 3_000;
const rejectionsPerMinute = 20;
const recentMax = 1_000;

export class AuditLog {
  readonly #parts: SecretsFilesParts;
  readonly #nodeId: string;
  readonly #turns: Serial = new Serial();
  #place: AuditPlace = auditStart;
  /** The drives that have all lines so far. A line on any other drive would break its chain. */
  #whole: ReadonlySet<string> = new Set();
  /** The newest lines, so that shipping them needs no drive. */
  #recent: string[] = [];
  /** `write` fails when no drive takes its line, and so does the command that it announces. */
  readonly isStrict: boolean;
  #minute = 0;
  #rejections = 0;
  #unlisted = 0;

  private constructor(parts: SecretsFilesParts, nodeId: string, isStrict: boolean) {
    this.isStrict = isStrict;
    this.#parts = parts;
    this.#nodeId = nodeId;
  }

  static async open(parts: SecretsFilesParts, nodeId: string, isStrict: boolean): Promise<AuditLog> {
    const log = new AuditLog(parts, nodeId, isStrict);
    await log.spread();
    return log;
  }

  /** Goes on behind the longest copy. Drives that have a shorter one get it. */
  spread(): Promise<void> {
    return this.#turns.run(() => this.#spread());
  }

  async #spread(): Promise<void> {
    const parts = this.#parts;
    const copies = await Promise.all(parts.paths().map(async (path) => ({ path, text: await textAt(parts.keys, path) })));
    let best = { text: "", place: auditStart };
    for (const { path, text } of copies) {
      // A crash can leave a part of the last line.
      const whole = text.slice(0, text.lastIndexOf("\n") + 1);
      const { place, brokenLine } = verifyAudit(whole);
      if (brokenLine !== null) parts.logger.error("the audit log was changed by somebody else", { path, line: brokenLine });
      if (brokenLine === null && place.seq > best.place.seq) best = { text: whole, place };
    }
    // What was changed stays as evidence on its own drive.
    const isReplaceable = (text: string): boolean => text !== best.text && best.text.startsWith(text.slice(0, text.lastIndexOf("\n") + 1));
    for (const { path, text } of copies)
      if (isReplaceable(text) && (await isInPlace({ path })))
        await writePrivate(fileOn(path), parts.keys.sealText(fileOn(path), best.text));
    if (best.place.seq > this.#place.seq) [this.#place, this.#recent] = [best.place, []];
    this.#whole = new Set(copies.map(({ path }) => path));
  }

  write(fact: AuditFact): Promise<void> {
    return this.#turns.run(async () => {
      const { clock, paths } = this.#parts;
      // A drive that has missed a line, because it was full, gets the whole log again.
      if (!paths().some((path) => this.#whole.has(path)))
        await waitAtMost(
          clock,
          writeWaitMs,
          this.#spread().catch(() => undefined),
        );
      const unlisted = { who: "others", did: "connect", object: "cluster", result: `${this.#unlisted} more rejections` };
      const facts = this.#unlisted > 0 ? [unlisted, fact] : [fact];
      this.#unlisted = 0;
      const moment = { time: new Date(clock.wallTime().sec * 1000).toISOString(), node: this.#nodeId };
      let place = this.#place;
      const lines = facts.map((one) => {
        const next = auditLine(place, moment, one);
        place = next.place;
        return next.line;
      });
      if (await this.#append(lines.join(""))) {
        this.#place = place;
        this.#recent = [...this.#recent, ...lines.map((line) => line.slice(0, -1))].slice(-recentMax);
      } else if (this.isStrict) {
        throw new CfsError("IO", "no drive takes the audit log, and this server runs with --strict-audit", {
          details: { next: "free some space on its drives, or start it without --strict-audit" },
        });
      }
    });
  }

  /** False when no drive has the text. One that is only slow keeps getting lines. */
  async #append(text: string): Promise<boolean> {
    const { clock, keys, logger, paths } = this.#parts;
    const whole = new Set(paths().filter((path) => this.#whole.has(path)));
    this.#whole = whole;
    const writes = [...whole].map((path) =>
      append(path, keys.sealText(fileOn(path), text)).catch((reason: unknown) => {
        whole.delete(path);
        logger.error("the audit log could not be written to a drive", { path, reason: CfsError.from(reason).message });
        throw reason;
      }),
    );
    await waitAtMost(clock, writeWaitMs, Promise.allSettled(writes));
    // A strict log waits for one drive as long as that takes.
    if (this.isStrict) await Promise.any(writes).catch(() => undefined);
    return whole.size > 0;
  }

  /** Never waited for: who is rejected must not hold up others. */
  reject(fact: AuditFact): void {
    const minute = Math.floor(this.#parts.clock.monotonicMs() / 60_000);
    if (minute !== this.#minute) this.#rejections = 0;
    this.#minute = minute;
    if (++this.#rejections > rejectionsPerMinute) {
      this.#unlisted++;
      return;
    }
    this.write(fact).catch((reason: unknown) => {
      this.#parts.logger.error("a rejection is missing in the audit log", { reason: CfsError.from(reason).message });
    });
  }

  /** The whole log, from the drive that has most of it. */
  async text(): Promise<string> {
    const texts = await Promise.all(this.#parts.paths().map((path) => textAt(this.#parts.keys, path)));
    return texts.reduce((longest, text) => (text.length > longest.length ? text : longest), "");
  }

  /** Up to `limit` lines that follow the line with this number, without their ends. */
  async linesAfter(seq: number, limit: number): Promise<string[]> {
    const count = this.#place.seq - seq;
    if (count <= 0) return [];
    const lines = count <= this.#recent.length ? this.#recent.slice(-count) : (await this.text()).split("\n").slice(seq, -1);
    return lines.slice(0, limit);
  }

  /** Resolves when everything is written. */
  close(): Promise<void> {
    return this.#turns.run(() => Promise.resolve());
  }
}

const fileOn = (drive: string): string => `${drive}/${auditName}`;

async function textAt(keys: TextCipher, directory: string): Promise<string> {
  const stored = await readFile(fileOn(directory), "utf8").catch((reason: unknown) => {
    if ((reason as NodeJS.ErrnoException).code === "ENOENT") return "";
    throw reason;
  });
  return keys.openText(fileOn(directory), stored);
}

async function append(path: string, text: string): Promise<void> {
  await mustBeInPlace({ path });
  const { O_APPEND, O_CREAT, O_NOFOLLOW, O_WRONLY } = constants;
  await using file = await open(fileOn(path), O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW, 0o600);
  await file.writeFile(text);
  await file.datasync();
}
