/**
 * The part of the reports that is about disks. A node sends its record only when it has changed.
 * The coordinator passes it on to the voters, so the next one knows the disks of a lost server.
 */
import type { ReportReply, ReportRequest } from "@cfs/api";
import type { DiskRegistry } from "@cfs/drives";

type Question = Pick<ReportRequest, "disksVersion" | "otherDisks" | "diskNodes">;

/** As in maintenance.proto. */
const recordsMax = 16;
const disksMax = 2_000;

export class DiskExchange {
  readonly #registry: DiskRegistry;
  /** By voter, then by node: the version that the voter has received. */
  readonly #sent = new Map<number, Map<number, number>>();

  constructor(registry: DiskRegistry) {
    this.#registry = registry;
  }

  /** `members`: all nodes of the cluster, if `node` is to keep their disks. */
  question(node: number, members: readonly number[] | null): Question {
    const disksVersion = this.#registry.of(node)?.version ?? 0;
    if (members === null) return { disksVersion, otherDisks: [], diskNodes: [] };
    const due = this.#registry.all.filter((one) => one.node !== node && this.#sent.get(node)?.get(one.node) !== one.version);
    let diskCount = 0;
    const otherDisks = due.slice(0, recordsMax).filter(({ drives }, index) => {
      diskCount += drives.reduce((sum, { disks }) => sum + disks.length, 0);
      return index === 0 || diskCount <= disksMax;
    });
    return { disksVersion, otherDisks, diskNodes: otherDisks.length === 0 ? [] : members };
  }

  answered(node: number, { otherDisks }: Question, { disks }: Pick<ReportReply, "disks">): void {
    if (disks?.node === node) this.#registry.set(disks);
    for (const one of otherDisks) this.#sent.set(node, (this.#sent.get(node) ?? new Map<number, number>()).set(one.node, one.version));
  }
}
