/**
 * The NATS requests of Hive, an orchestrator that was written for Viperblock.
 *
 * Its requests have more fields than cfs needs, and it wants an error as a string in the usual
 * reply. It names no client, so all its attachments on one node have the same one.
 */
import { CfsError, Serial } from "@cfs/core";
import { checkName } from "../volume-record.ts";
import type { Volumes } from "../volumes.ts";
import type { VerbRequest } from "./verbs.ts";

/** Hive names no export when it connects, so each attachment has a socket of its own. */
export interface HiveSockets {
  /** Returns the path. */
  open(volume: string, exportName: string): Promise<string>;
  /** Its connections stay. */
  close(volume: string): void;
}

export interface HiveSubject {
  /** The field with the name of the volume. */
  readonly field: "Name" | "Volume";
  /** Never rejects. `read` throws if the request cannot be served. */
  answer(read: () => VerbRequest): Promise<object>;
}

function textOf(request: VerbRequest, field: string): string {
  const text = request[field];
  if (typeof text !== "string") throw new CfsError("INVALID", `the field "${field}" must be a string`);
  return text;
}

function subjectOf(field: HiveSubject["field"], failed: object, run: (name: string, request: VerbRequest) => Promise<object>): HiveSubject {
  return {
    field,
    async answer(read) {
      const reply = { Volume: "", ...failed };
      try {
        const request = read();
        reply.Volume = checkName(textOf(request, field), "volume");
        return { ...reply, ...(await run(reply.Volume, request)), Error: "" };
      } catch (reason) {
        const { code, text, details } = CfsError.from(reason);
        return { ...reply, Error: `${code}: ${text}${details["next"] === undefined ? "" : `; ${details["next"]}`}` };
      }
    },
  };
}

/** `node` is null for a Hive of one machine. */
export function hiveSubjects(volumes: Volumes, sockets: HiveSockets, node: string | null): ReadonlyMap<string, HiveSubject> {
  const [prefix, client] = node === null ? ["ebs", "hive"] : [`ebs.${node}`, `hive-${node}`];
  // An attachment and its socket change together.
  const turns = new Serial();
  const mount = async (name: string): Promise<object> => {
    const { exportName } = await volumes.attach(name, client, { mayExist: true });
    try {
      return { URI: `nbd:unix:${await sockets.open(name, exportName)}`, Mounted: true };
    } catch (reason) {
      // Hive does not unmount after a failure, and the attachment would keep other nodes out.
      await Promise.allSettled([volumes.detach(name, client)]);
      throw reason;
    }
  };
  const unmount = async (name: string): Promise<object> => {
    sockets.close(name);
    await volumes.detach(name, client);
    return { Mounted: false };
  };
  const remove = async (name: string): Promise<object> => {
    // Hive repeats a delete, and gives up on each error.
    if ((await volumes.catalog.find(name)) !== null) await volumes.delete(name);
    sockets.close(name);
    return { Success: true };
  };
  // This asks to read the size again. Every gateway follows its open volumes by itself.
  const sync = (name: string): Promise<object> => volumes.catalog.get(name).then(() => ({ Synced: true }));
  // Without an answer Hive records a snapshot that has no data, so idle volumes get one too.
  const snapshot = async (name: string, request: VerbRequest): Promise<object> => {
    const id = textOf(request, "SnapshotID");
    await volumes.snapshot(name, id);
    return { SnapshotID: id, Success: true };
  };
  return new Map([
    [`${prefix}.mount`, subjectOf("Name", { URI: "", Mounted: false }, (name) => turns.run(() => mount(name)))],
    [`${prefix}.unmount`, subjectOf("Name", { Mounted: true }, (name) => turns.run(() => unmount(name)))],
    ["ebs.delete", subjectOf("Volume", { Success: false }, remove)],
    ["ebs.sync", subjectOf("Volume", { Synced: false }, sync)],
    ["ebs.snapshot.>", subjectOf("Volume", { SnapshotID: "", Success: false }, snapshot)],
  ]);
}
