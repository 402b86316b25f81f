/** The lines that locks by programs get in the audit log. */
import { silentLogger, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { legalHoldName, retainUntilName } from "@cfs/namespace";
import type { AuditFact } from "@cfs/trust";
import { expect, test } from "vitest";
import { AuditedLocks } from "./audited-locks.ts";

test("a lock names its client, file and date, and a flood of them is counted", async () => {
  const [facts, clientId] = [[] as AuditFact[], "c" as ClientId];
  const locks = new AuditedLocks({
    audit: () => ({ write: async (fact) => void facts.push(fact) }),
    sessions: () => [{ clientId, certificate: "0123456789", host: "ada" }],
    pathOf: (ino) => (ino === 5 ? Promise.resolve("/a") : Promise.reject(new Error("the epoch has ended"))),
    clock: systemClock(),
    logger: silentLogger,
  });
  locks.note({ ino: 5 as InodeNumber, name: retainUntilName, value: Buffer.from("7") }, clientId);
  for (let count = 0; count < 99; count++) locks.note({ ino: 6 as InodeNumber, name: legalHoldName, value: Buffer.from("1") }, clientId);
  await locks.close();
  expect([facts[0], facts[1], ...facts.slice(20)]).toEqual([
    { who: "client 01234567 on ada", did: "set retention", object: '{"path":"/a","inode":5,"untilMs":7000}', result: "ok" },
    { who: "client 01234567 on ada", did: "set legal hold", object: '{"path":null,"inode":6}', result: "ok" },
    { who: "clients", did: "lock files", object: "cluster", result: "80 more locks" },
  ]);
});
