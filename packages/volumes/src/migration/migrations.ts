/**
 * The commands around the move of a running client from one host, the source, to a target.
 *
 *     begin ──► preparing ──► ready ──► open ──► the target is the writer
 *                          │         │        └ finish
 *                          │         └ the target connects, which it can do once
 *                          └ the gateway of the source writes through (source-disk.ts)
 *
 * Invariant: the source stays the writer until the last step, so a cancel never disturbs it.
 */
import { CfsError, pause } from "@cfs/core";
import type { Catalog } from "../catalog.ts";
import { checkName, migrationOf, mustBeReady, writerClaim } from "../volume-record.ts";
import type { Migration, VolumeRecord } from "../volume-record.ts";

const pollMs = 100;
/** Gateways read their records once a second, and then have to flush. */
const pollsMax = 200;
/** A cluster keeps the claim of a silent gateway for up to 9 s. Each look takes 2 s. */
const leavingLooksMax = 5;

function refusal(code: "BUSY" | "INVALID" | "TIMED_OUT", text: string, next: string): CfsError {
  return new CfsError(code, text, { details: { next } });
}

export function isMoving(name: string, { client }: Migration): CfsError {
  const next = `if the guest has moved, and has not run on the source since: cfs volume migrate ${name} --to ${client} --finish; otherwise use --cancel`;
  return refusal("BUSY", `volume ${name} is moving to ${client}`, next);
}

export function dropMigration(catalog: Catalog, record: VolumeRecord, { client }: Migration): Promise<VolumeRecord> {
  return catalog.save(record, { migration: null }, "migration-cancelled", client);
}

/** The point of no return. The source must be fenced before the target writes. */
function handOver(catalog: Catalog, record: VolumeRecord, { client, key, epoch }: Migration): Promise<VolumeRecord> {
  return catalog.save(record, { epoch, attachments: [{ client, key, isReadOnly: false }], migration: null }, "handed-over", client);
}

/** False after a gateway of 0.3.0 has opened the volume, which does not write through. */
export async function isSourcePrepared({ parts }: Catalog, { image }: VolumeRecord, { sourceToken }: Migration): Promise<boolean> {
  return sourceToken !== null && (await parts.backend.writerTokens(image)).includes(sourceToken);
}

function isTargetConnected(catalog: Catalog, record: VolumeRecord, { epoch }: Migration): Promise<boolean> {
  return catalog.staysClaimed(writerClaim({ ...record, epoch }));
}

async function announce(catalog: Catalog, record: VolumeRecord, client: string): Promise<string> {
  mustBeReady(record);
  const { name, attachments } = record;
  const [source] = attachments;
  if (source === undefined || !(await catalog.parts.backend.isClaimed(writerClaim(record))))
    throw refusal("INVALID", `no writer is connected to volume ${name}`, "to move a stopped guest, use cfs volume detach and attach");
  if (source.key === null)
    throw refusal("INVALID", `a client of the plain name ${name} cannot move`, `start it with the name from: cfs volume attach ${name}`);
  if (source.client === client) throw refusal("INVALID", `${client} is the writer of volume ${name} already`, "name the other host");
  const old = migrationOf(record);
  if (old !== null && (old.client !== client || old.isOpened)) throw isMoving(name, old);
  if (old !== null) return old.key;
  const migration = { client, key: catalog.nextWriterKey(record), epoch: record.epoch + 1, sourceToken: null, isOpened: false };
  await catalog.save(record, { migration }, "migration-started", client);
  return migration.key;
}

/** Returns the key of the target when the source is prepared. */
export async function beginMigration(catalog: Catalog, name: string, client: string): Promise<string> {
  checkName(client, "client");
  const key = await catalog.change(name, (record) => announce(catalog, record, client));
  for (let poll = 0; poll < pollsMax && migrationOf(await catalog.get(name))?.sourceToken === null; poll++)
    await pause(catalog.parts.clock, pollMs);
  return catalog.change(name, async (record) => {
    const migration = migrationOf(record);
    if (migration?.key !== key) throw refusal("BUSY", `the migration of volume ${name} was cancelled meanwhile`, "try again");
    if (await isSourcePrepared(catalog, record, migration)) return key;
    await dropMigration(catalog, record, migration);
    const text = `the gateway of ${record.attachments[0]?.client} has not prepared volume ${name}, so nothing was changed`;
    throw refusal("TIMED_OUT", text, "see its log; it needs cfs 0.4.0 or later, and must be able to flush");
  });
}

/** Null if there is no migration. */
function migrationTo(record: VolumeRecord, client: string): Migration | null {
  checkName(client, "client");
  const migration = migrationOf(record);
  if (migration !== null && migration.client !== client) throw isMoving(record.name, migration);
  return migration;
}

function isWriter({ attachments: [first] }: VolumeRecord, client: string): boolean {
  return first?.client === client && !first.isReadOnly;
}

/**
 * The guest waits for `finishMigration`, so a source whose gateway hangs must not make that fail.
 * This holds no lock, because the source needs it to cancel.
 */
export async function waitForSource(catalog: Catalog, name: string, client: string): Promise<void> {
  for (let look = 0; look < leavingLooksMax; look++) {
    const record = await catalog.get(name);
    if (migrationTo(record, client)?.isOpened !== true || !(await catalog.staysClaimed(writerClaim(record)))) return;
  }
}

/** The only way to the right to write. The caller has the lock of the volume. */
export async function finishMigration(catalog: Catalog, old: VolumeRecord, client: string, isForced: boolean): Promise<VolumeRecord> {
  if (isWriter(old, client)) return old;
  const { name } = old;
  const migration = migrationTo(old, client);
  if (migration === null) throw refusal("INVALID", `volume ${name} is not moving to ${client}`, `see: cfs volume describe ${name}`);
  const source = old.attachments[0]?.client;
  if (!migration.isOpened) throw refusal("BUSY", `${client} has not opened volume ${name}`, "migrate the guest first, or use --cancel");
  if (!(await isSourcePrepared(catalog, old, migration)))
    throw refusal(
      "BUSY",
      `${source} has opened volume ${name} again during the migration`,
      `stop the guest on ${client}, and use --cancel`,
    );
  if (!isForced && (await catalog.staysClaimed(writerClaim(old))))
    throw refusal("BUSY", `${source} is still connected to volume ${name}`, "when the guest has moved, end its old process or add --force");
  const record = await handOver(catalog, old, migration);
  await catalog.parts.backend.fence(record.image, migration.sourceToken as string);
  return record;
}

/** The caller has the lock of the volume. */
export async function cancelMigration(catalog: Catalog, record: VolumeRecord, client: string, isForced: boolean): Promise<VolumeRecord> {
  const { name } = record;
  const migration = migrationTo(record, client);
  if (isWriter(record, client))
    throw refusal("INVALID", `${client} is the writer of volume ${name} already`, "do not resume the old guest; migrate the new one back");
  if (migration === null) return record;
  if (!isForced && (await isTargetConnected(catalog, record, migration)))
    throw refusal("BUSY", `${client} is connected to volume ${name}`, "unless the guest runs there, end that process or add --force");
  return dropMigration(catalog, record, migration);
}
