/**
 * A service is what clients know as one NFS server. Its state is in the cluster, so any gateway can
 * be it: one serves, and the others wait. To a client, a takeover is a restart of its server.
 *
 * Records: "name" for EXCHANGE_ID; "starts" in decimal; "c" + its key in UTF-8 for each client that
 * may reclaim, and for each record of `file-record-format.ts`.
 */
import { randomBytes } from "node:crypto";
import { CfsError, Periodic, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { allFiles, decodeFileRecord, encodeFileRecord } from "../locks/file-record-format.ts";
import type { LockRecords } from "../locks/grace.ts";
import { nlmClientOf } from "../locks/status-monitor.ts";
import { ClusterKv } from "../store/cluster-kv.ts";
import { LockReservation } from "./lock-reservation.ts";
import type { MeetingPlace } from "./meeting-place.ts";

export interface ServerIdentity {
  readonly serverName: string;
  readonly records: LockRecords;
  /** The cluster has kept others from the locked files since the gateway before. */
  readonly wasReserved?: boolean;
}

export interface ServiceParts {
  readonly place: MeetingPlace;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly owner: AsyncDisposableStack;
  /** Ends the wait for the gateway that serves. */
  readonly signal: AbortSignal;
  readonly onFailure: (reason: unknown) => void;
}

/** A full cluster takes no record, and clients must still open their files. */
const saveMsMax = 5000;
const mark = new Uint8Array(1);

/** Waits until no other gateway serves it. A new service adopts the clients of `own`. */
export async function takeService(
  parts: ServiceParts,
  service: string,
  leaseSeconds: number,
  own: ServerIdentity,
): Promise<ServerIdentity> {
  const { place, clock, logger, owner } = parts;
  const kv = owner.adopt(await whenFree(parts, service), (opened) => opened.close());
  const text = (key: string): string => Buffer.from(kv.get(key) ?? []).toString();
  const adopts = text("name") === "" && own.records.clients.length > 0;
  const serverName = text("name") || (adopts ? own.serverName : randomBytes(32).toString("hex"));
  const startCount = Math.max(Number(text("starts")) + 1, own.records.startCount);
  const stored = await storedClients(kv);
  const list = new ClientList(kv, clock, stored);
  let clients = adopts ? own.records.clients : stored;
  kv.write(Object.entries({ name: serverName, starts: startCount }).map(([key, value]) => ({ key, value: Buffer.from(String(value)) })));
  await list.write(clients);
  // These must not reclaim at a later start without the service.
  if (own.records.clients.length > 0) await own.records.save([]);
  const keeper = new LockReservation(place, clock, { service, startCount, keepSeconds: Math.max(60, 2 * leaseSeconds) });
  await keeper.inherit(() => {
    logger.warn("no gateway took over in time, so others may have had the locks of the clients", { service });
    clients = afterLapse(clients);
    return list.write(clients);
  });
  owner.defer(watch(parts, kv, service));
  return { serverName, wasReserved: !adopts, records: { startCount, clients, keeper, save: (keys) => list.save(keys) } };
}

/** Nobody may reclaim. The files of NFSv3 machines stay, which a gateway of 0.4.0 did not name. */
export function afterLapse(keys: readonly string[]): string[] {
  const records = keys.flatMap((key) => decodeFileRecord(key) ?? []);
  const named = new Set(records.map(({ client }) => client));
  const unnamed = keys.filter((key) => nlmClientOf(key) !== null && !named.has(key));
  return [...records, ...unnamed.map((client) => ({ file: allFiles, client }))].map(encodeFileRecord);
}

async function whenFree({ place, clock, logger, signal }: ServiceParts, service: string): Promise<ClusterKv> {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    try {
      return await ClusterKv.open({ files: place.files, clock, logger, obsoleteBytesMin: 1 << 20 }, `services/${service}`);
    } catch (reason) {
      if (CfsError.from(reason).code !== "BUSY") throw reason;
      if (isFirst) logger.info("another gateway has this service; this one waits, and takes over when that one ends", { service });
    }
  }
  throw new CfsError("INTERRUPTED", `the gateway has stopped waiting for the service ${service}`);
}

/** An idle gateway must notice too that it has been replaced. The result ends the watch. */
function watch(parts: ServiceParts, kv: ClusterKv, service: string): () => Promise<void> {
  const replaced = (): void => parts.onFailure(new CfsError("BUSY", `another gateway has taken over the service ${service}`));
  const checks = new Periodic(parts, { intervalMs: 1000, failure: "the check of the service failed" }, () => kv.flush().catch(replaced));
  checks.start();
  return () => checks.close();
}

async function storedClients(kv: ClusterKv): Promise<string[]> {
  const keys: string[] = [];
  for (;;) {
    const page = await kv.scan({ begin: `${keys.at(-1) ?? "c"}\0`, end: "d", limit: 1000 });
    if (page.length === 0) return keys.map((key) => Buffer.from(key.slice(1), "latin1").toString());
    keys.push(...page.map(({ key }) => key));
  }
}

class ClientList {
  readonly #kv: ClusterKv;
  readonly #clock: Clock;
  #keys: ReadonlySet<string>;
  #isSaving = false;

  constructor(kv: ClusterKv, clock: Clock, keys: readonly string[]) {
    this.#kv = kv;
    this.#clock = clock;
    this.#keys = new Set(keys);
  }

  #change(keys: readonly string[]): void {
    const next = new Set(keys);
    const changed = [...next, ...this.#keys].filter((key) => next.has(key) !== this.#keys.has(key));
    this.#kv.write(
      changed.map((key) => ({
        key: Buffer.from(`c${key}`).toString("latin1"),
        value: next.has(key) ? mark : null,
      })),
    );
    this.#keys = next;
  }

  write(keys: readonly string[]): Promise<void> {
    this.#change(keys);
    return this.#kv.flush();
  }

  /** Fails at once while an earlier save is overdue. The next check of the service writes it. */
  async save(keys: readonly string[]): Promise<void> {
    this.#change(keys);
    if (!this.#isSaving) {
      this.#isSaving = true;
      await waitAtMost(
        this.#clock,
        saveMsMax,
        this.#kv.flush().finally(() => (this.#isSaving = false)),
      );
    }
    if (this.#isSaving) throw new CfsError("TIMED_OUT", "the cluster is full or away, and does not take the list of clients");
  }
}
