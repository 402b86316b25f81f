/**
 * The tables of nodes and drives, for the coordinator: it alone changes them.
 *
 * They are part of the state of the first shard, so every replica of it has them
 * (docs/internals/cluster.md).
 */
import { CfsError, Serial } from "@cfs/core";
import type { DriveRecord, NodeRecord, Superblock } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

/** What a node says about itself. */
export interface NodeCard {
  /** 32 hex digits. */
  readonly id: string;
  /** HOST:PORT, where others reach it. */
  readonly address: string;
  readonly labels: readonly string[];
  /** Ids of its drives. */
  readonly driveIds: readonly string[];
}

/** The coordinator sends the first shard to each of them, and asks each for its drives. */
const nodesMax = 512;

/** Whether the tables say the same as the node. */
export function isEntered(map: Superblock, { id, address, labels, driveIds }: NodeCard): boolean {
  const node = map.nodes.find((one) => one.id === id);
  if (node?.address !== address || node.labels.join("\n") !== labels.join("\n")) return false;
  return driveIds.every((driveId) => map.drives.some((drive) => drive.id === driveId));
}

export class NodeBook {
  readonly #first: Pick<Shard, "state" | "commit">;
  readonly #turns: Serial = new Serial();

  constructor(first: Pick<Shard, "state" | "commit">) {
    this.#first = first;
  }

  get #map(): Superblock {
    const map = this.#first.state.superblock();
    if (map === null) throw new CfsError("UNREACHABLE", "the file system is being created; try again");
    return map;
  }

  /** A node that is new gets the next number. Resolves when the tables say the same as the node. */
  enter(card: NodeCard): Promise<NodeRecord> {
    return this.#turns.run(async () => {
      const node = await this.#enterNode(card);
      for (const id of card.driveIds) await this.#enterDrive(id, node.number);
      return node;
    });
  }

  /** NOT_FOUND when the cluster has no such node, or has removed it. */
  node(number: number): NodeRecord {
    const node = this.#map.nodes.find((one) => one.number === number && one.state !== "removed");
    if (node === undefined) throw new CfsError("NOT_FOUND", `there is no server ${number} in this cluster; see: cfs admin node list`);
    return node;
  }

  /** The number of a node that is removed is never used again. */
  setNodeState(number: number, state: NodeRecord["state"]): Promise<void> {
    return this.#turns.run(async () => {
      await this.#first.commit({ type: "setNode", node: { ...this.node(number), state } }, `server ${number} could not become ${state}`);
    });
  }

  /** Removes the drives of all removed nodes, so it also finishes an interrupted removal. */
  removeLeftDrives(): Promise<void> {
    return this.#turns.run(async () => {
      const { drives, nodes } = this.#map;
      const left = drives.filter(({ node, state }) => state !== "removed" && nodes[node - 1]?.state === "removed");
      for (const drive of left) await this.#setDrive({ ...drive, state: "removed" });
    });
  }

  /** `change` gets the present end of the maintenance, and returns the new one. Null: none. */
  changeMaintenance(number: number, change: (untilSec: number | null) => number | null): Promise<void> {
    return this.#turns.run(async () => {
      const { maintenanceUntilSec: before = null, ...plain } = this.node(number);
      const maintenanceUntilSec = change(before);
      if (maintenanceUntilSec === before) return;
      const node = maintenanceUntilSec === null ? plain : { ...plain, maintenanceUntilSec };
      await this.#first.commit({ type: "setNode", node }, `the maintenance of server ${number} could not be changed`);
    });
  }

  /** A drive that the table has keeps its class. */
  enterDrive(id: string, node: number, driveClass = ""): Promise<DriveRecord> {
    return this.#turns.run(() => this.#enterDrive(id, node, driveClass));
  }

  /** `classOf` returns the class that a drive shall have, or nothing to leave it as it is. */
  changeClasses(classOf: (drive: DriveRecord) => string | undefined): Promise<void> {
    return this.#turns.run(async () => {
      const changed = this.#map.drives.flatMap((drive) => {
        const driveClass = drive.state === "removed" ? undefined : classOf(drive);
        return driveClass === undefined || driveClass === drive.driveClass ? [] : [{ ...drive, driveClass }];
      });
      await Promise.all(changed.map((drive) => this.#setDrive(drive)));
    });
  }

  /** A drive that was removed stays so. */
  setDriveState(index: number, state: DriveRecord["state"]): Promise<DriveRecord> {
    return this.#turns.run(async () => {
      const drive = this.#map.drives[index];
      if (drive === undefined) throw new CfsError("NOT_FOUND", `the table has no drive ${index}`);
      return drive.state === "removed" ? drive : this.#setDrive({ ...drive, state });
    });
  }

  async #enterNode(card: NodeCard): Promise<NodeRecord> {
    const { nodes } = this.#map;
    const known = nodes.find(({ id }) => id === card.id);
    if (known?.state === "removed") throw new CfsError("NOT_PERMITTED", `node ${known.number} was removed; use empty drives to join again`);
    if (known !== undefined && isEntered(this.#map, { ...card, driveIds: [] })) return known;
    if (known === undefined && nodes.filter(({ state }) => state !== "removed").length >= nodesMax)
      throw new CfsError("TOO_BIG", `a cluster has at most ${nodesMax} nodes`);
    const { id, address, labels } = card;
    const node: NodeRecord = {
      ...known,
      number: known?.number ?? nodes.length + 1,
      id,
      address,
      labels: [...labels],
      state: known?.state ?? "ok",
    };
    await this.#first.commit({ type: "setNode", node }, `node ${id} at ${address} could not be entered`);
    return node;
  }

  async #enterDrive(id: string, node: number, driveClass = ""): Promise<DriveRecord> {
    const { drives } = this.#map;
    const withClass = driveClass !== "" && { driveClass };
    return drives.find((drive) => drive.id === id) ?? this.#setDrive({ index: drives.length, id, node, state: "ok", ...withClass });
  }

  async #setDrive(drive: DriveRecord): Promise<DriveRecord> {
    await this.#first.commit({ type: "setDrive", drive }, `drive ${drive.id} of node ${drive.node} could not become ${drive.state}`);
    return drive;
  }
}
