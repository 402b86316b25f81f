/** A drive of another node, as the store of segments sees it. */
import { CfsError } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import type { Bounds, DrivePresence, FragmentDrive, ShardTerm, SweepMark, Unswept } from "@cfs/storage";
import { containersPerReply } from "../service/drives-format.ts";
import type { Checksum, DriveReply } from "../service/drives-format.ts";
import type { Receipt, StoreOrder } from "../service/fragment-inbox.ts";
import type { NodeAnswer, NodeLink } from "./node-link.ts";

export interface RemoteDriveParts {
  readonly link: Pick<NodeLink, "request" | "withdraw">;
  readonly crc32c: Checksum;
}

export interface RemoteDriveOptions {
  /** In the table of drives. */
  readonly index: number;
  readonly driveId: string;
  readonly node: number;
  readonly isNew: boolean;
}

export class RemoteDrive implements FragmentDrive {
  readonly index: number;
  readonly driveId: string;
  readonly node: number;
  readonly #parts: RemoteDriveParts;
  /** Its node says so, or does not answer: remote-node.ts. */
  presence: DrivePresence;
  /**
   * It came into the table while this node serves, and its node has not shown it yet: nothing lies
   * there.
   */
  isNew: boolean;
  /** As the node said last. */
  unusedBytes = 0;

  constructor(parts: RemoteDriveParts, { index, driveId, node, isNew }: RemoteDriveOptions) {
    this.#parts = parts;
    this.index = index;
    this.driveId = driveId;
    this.node = node;
    this.isNew = isNew;
    this.presence = isNew ? "lost" : "away";
  }

  async store(fragment: Uint8Array, isBackground = false, by?: ShardTerm): Promise<FragmentPlace> {
    const { link, crc32c } = this.#parts;
    const { driveId, index: drive } = this;
    const request = { kind: "store", driveId, crc: crc32c(fragment), by } as const;
    const reply = await link.request(request, fragment, fragment.length, replyOf("stored"), isBackground);
    this.unusedBytes = reply.unusedBytes;
    return { drive, container: reply.container, offsetBytes: reply.offsetBytes };
  }

  /** Stores a fragment that a mount pushes to the node. */
  async storePushed(order: StoreOrder, by?: ShardTerm): Promise<Receipt> {
    const { driveId, index: drive } = this;
    const reply = await this.#parts.link.request({ kind: "storePushed", driveId, ...order, by }, null, 0, replyOf("receipt"));
    this.unusedBytes = reply.unusedBytes;
    return { place: { drive, container: reply.container, offsetBytes: reply.offsetBytes }, digest: reply.digest };
  }

  withdraw(fragment: Uint8Array): void {
    this.#parts.link.withdraw(fragment);
  }

  read({ container, offsetBytes: at }: FragmentPlace, offsetBytes: number, target: Uint8Array, isBackground = false): Promise<void> {
    const { driveId } = this;
    const lengthBytes = target.length;
    const request = { kind: "read", driveId, container, offsetBytes: at + offsetBytes, lengthBytes } as const;
    const take = ({ reply, payload }: NodeAnswer): void => {
      if (reply.kind !== "bytes" || payload.length !== lengthBytes)
        throw new CfsError("CORRUPT", `${payload.length} bytes came for ${lengthBytes} of a fragment`);
      target.set(payload);
    };
    return this.#parts.link.request(request, null, lengthBytes, take, isBackground);
  }

  async free({ container, offsetBytes }: FragmentPlace, sizeBytes: number, by?: ShardTerm): Promise<void> {
    const { driveId } = this;
    await this.#parts.link.request({ kind: "free", driveId, container, offsetBytes, sizeBytes, by }, null, 0, replyOf("done"));
  }

  async oldContainers(by?: ShardTerm, begin = 0): Promise<readonly number[]> {
    const { driveId } = this;
    for (let all: readonly number[] = []; ;) {
      const firstContainer = (all.at(-1) ?? begin - 1) + 1;
      const { numbers } = await this.#parts.link.request({ kind: "listOld", driveId, firstContainer, by }, null, 0, replyOf("containers"));
      all = all.concat(numbers);
      if (numbers.length < containersPerReply) return all;
    }
  }

  async seal(lineage: number, by: ShardTerm): Promise<Unswept> {
    const { begin, end } = await this.#parts.link.request(
      { kind: "seal", driveId: this.driveId, lineage, by },
      null,
      0,
      replyOf("unswept"),
    );
    return { begin, end };
  }

  strays(container: number, used: Bounds, by: ShardTerm): Promise<readonly number[] | null> {
    const take = (answer: NodeAnswer): readonly number[] | null =>
      answer.reply.kind === "done" ? null : replyOf("segments")(answer).numbers;
    return this.#parts.link.request({ kind: "strays", driveId: this.driveId, container, used, by }, null, 0, take);
  }

  async markSwept(mark: SweepMark, by: ShardTerm): Promise<void> {
    await this.#parts.link.request({ kind: "markSwept", driveId: this.driveId, ...mark, by }, null, 0, replyOf("done"));
  }

  async trim(container: number, usedBytes: number, by?: ShardTerm): Promise<void> {
    const { driveId } = this;
    await this.#parts.link.request({ kind: "trim", driveId, container, usedBytes, by }, null, 0, replyOf("done"));
  }
}

/** Takes only a reply of this kind. */
export function replyOf<Kind extends DriveReply["kind"]>(kind: Kind): (answer: NodeAnswer) => DriveReply & { readonly kind: Kind } {
  return ({ reply }) => {
    if (reply.kind !== kind) throw new CfsError("CORRUPT", `another node answered with ${reply.kind} where ${kind} was expected`);
    return reply as DriveReply & { readonly kind: Kind };
  };
}
