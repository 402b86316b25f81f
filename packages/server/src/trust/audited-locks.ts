/**
 * Writes the locks that programs set, without an admin call, to the audit log.
 *
 * A program can lock thousands of files in a second. They would push the lines of administrators
 * out of the cluster's copy, so of each minute only the first ones get a line, and one line counts
 * the others. The feed has them all.
 */
import { CfsError, Periodic, Serial } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Logger } from "@cfs/core";
import { legalHoldName } from "@cfs/namespace";
import type { SetXattr } from "@cfs/namespace";
import type { SessionInfo } from "@cfs/session/server";
import type { AuditFact } from "@cfs/trust";
import type { AuditLog } from "./audit-log.ts";

export interface AuditedLocksParts {
  /** Null without certificates. */
  readonly audit: () => Pick<AuditLog, "write"> | null;
  readonly sessions: () => readonly Pick<SessionInfo, "clientId" | "certificate" | "host">[];
  readonly pathOf: (ino: InodeNumber) => Promise<string | null>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const linesPerMinute = 20;

export class AuditedLocks {
  readonly #parts: AuditedLocksParts;
  readonly #turns = new Serial();
  readonly #minutes: Periodic;
  #count = 0;

  constructor(parts: AuditedLocksParts) {
    this.#parts = parts;
    this.#minutes = new Periodic(parts, { intervalMs: 60_000, failure: "counting locks failed" }, () =>
      this.#endMinute().then(() => (this.#count === 0 ? "done" : undefined)),
    );
  }

  note({ ino, name, value }: Pick<SetXattr, "ino" | "name" | "value">, clientId: ClientId): void {
    const { audit, sessions, pathOf } = this.#parts;
    if (audit() === null || ++this.#count > linesPerMinute) return;
    this.#minutes.start();
    const session = sessions().find((one) => one.clientId === clientId);
    const who = session === undefined ? `session ${clientId}` : `client ${session.certificate.slice(0, 8)} on ${session.host}`;
    const until = name === legalHoldName ? {} : { untilMs: 1000 * Number(Buffer.from(value ?? []).toString()) };
    const did = name === legalHoldName ? "set legal hold" : "set retention";
    this.#write(async () => {
      const path = await pathOf(ino).catch(() => null);
      return { who, did, object: JSON.stringify({ path, inode: ino, ...until }), result: "ok" };
    });
  }

  #write(factOf: () => Promise<AuditFact> | AuditFact): void {
    const { audit, logger } = this.#parts;
    this.#turns
      .run(async () => audit()?.write(await factOf()))
      .catch((reason: unknown) => logger.error("a lock is missing in the audit log", { reason: CfsError.from(reason).message }));
  }

  #endMinute(): Promise<void> {
    const unlisted = this.#count - linesPerMinute;
    this.#count = 0;
    if (unlisted > 0) this.#write(() => ({ who: "clients", did: "lock files", object: "cluster", result: `${unlisted} more locks` }));
    return this.#turns.run(() => Promise.resolve());
  }

  async close(): Promise<void> {
    await this.#minutes.close();
    await this.#endMinute();
  }
}
