/** An engine in memory that also uses the drives of other nodes. */
import { assert } from "@cfs/core";
import { NodeBed } from "@cfs/drives/testing";
import { EngineBed } from "./engine-bed.ts";

export class ClusterBed implements AsyncDisposable {
  readonly bed: EngineBed;
  /** Nodes 2, 3 … */
  readonly others: readonly NodeBed[];

  private constructor(bed: EngineBed, others: readonly NodeBed[]) {
    this.bed = bed;
    this.others = others;
  }

  /** Nodes with two drives each. */
  static async start(nodeCount: number, graceMs: number): Promise<ClusterBed> {
    const others: NodeBed[] = [];
    for (let drive = 2; drive < 2 * nodeCount; drive += 2)
      others.push(await NodeBed.start({ driveIds: [drive, drive + 1].map((index) => `${index}`.repeat(32)) }));
    const bed = await EngineBed.start({
      driveCount: 2,
      graceMs,
      connectDrives: (node, signal) => {
        const other = others[node - 2];
        assert(other !== undefined, "a node of the cluster");
        return other.transport.connect(other.address, { timeoutMs: 1_000, signal });
      },
    });
    const records = others.flatMap(({ driveIds }, at) =>
      driveIds.map((id) => ({ index: Number(id[0]), id, node: at + 2, state: "ok" as const })),
    );
    for (const drive of records) await bed.run({ type: "setDrive", drive });
    await bed.engine.capacity.refresh();
    return new ClusterBed(bed, others);
  }

  async write(count: number): Promise<void> {
    for (let file = 0; file < count; file++) await this.bed.write({ ino: await this.bed.create(), offsetBytes: 0, lengthBytes: 700_000 });
  }

  /** The nodes of each segment in use. */
  async nodes(): Promise<string[]> {
    const live = (await this.bed.segments()).filter(({ liveBytes }) => liveBytes > 0);
    return live.map(({ places }) =>
      places
        .map(({ drive }) => 1 + Math.floor(drive / 2))
        .toSorted((one, other) => one - other)
        .join(""),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.bed[Symbol.asyncDispose]();
    for (const other of this.others) await other[Symbol.asyncDispose]();
  }
}
