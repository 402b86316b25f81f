/**
 * Refuses what would let a barred quota grow, before it reaches the log.
 *
 * The mount has confirmed the change already, so this is the last resort: for a mount of an older
 * release at the limit, and for any other one far above it. A mount that keeps to its credit never
 * meets it. Invariant: no command is refused that frees something, or that only overwrites.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { accountName, fileSizeMax, groupOfNew, measures, nameGrowthBytes, unallocatedBytes, xattrGrowthBytes } from "@cfs/namespace";
import type { Account, Allocate, ClientCommand, CopyRange, Inode, KvState, Measure, RecordCopy, SetXattr } from "@cfs/namespace";
import type { CommandQueue } from "./command-queue.ts";
import type { OtherServers, QuotaPort, ShardLogs } from "./ports.ts";
import { placeOfTree } from "./quota-requests.ts";
import { findLog } from "./shard-logs.ts";

export interface QuotaGuardParts {
  readonly shards: ShardLogs;
  readonly others: Pick<OtherServers, "read">;
  readonly quotas?: Pick<QuotaPort, "bars" | "tooFullFor">;
}

type Charged = Pick<Inode, "tree" | "uid" | "gid" | "mode" | "nlink">;
type Growth = readonly [accounts: readonly Account[], measures: readonly Measure[]];

/** More than a mount has on its way. */
const madeMax = 65_536;

export function barName(account: Account, measure: Measure): string {
  return `${measure} of ${accountName(account)}`;
}

export class QuotaGuard {
  readonly #parts: QuotaGuardParts;
  /** Inodes whose command may still wait in the queue. */
  readonly #made = new RecentMap<InodeNumber, Charged>(madeMax);
  /** The mount asks for credit. */
  knowsQuotas = false;

  constructor(parts: QuotaGuardParts) {
    this.#parts = parts;
  }

  /** Why the command is not carried out; null when it may be. */
  refusalOf(command: ClientCommand, queue: Pick<CommandQueue, "waitFor">): Promise<CfsError | null> | null {
    // One such command can take any amount at once, so a bar would come too late for it.
    if (!this.knowsQuotas && (command.type === "copyRange" || (command.type === "allocate" && command.action !== "punch")))
      return this.#mayHaveQuotas ? new Promise((resolve) => queue.waitFor(() => this.#measure(command).then(resolve))) : null;
    const bars = this.#parts.quotas?.bars[this.knowsQuotas ? "overdrawn" : "full"];
    if (bars === undefined || bars.size === 0) return null;
    const other =
      command.type === "rename" ? [command.parent, command.newParent] : command.type === "link" ? [command.ino, command.parent] : [];
    const elsewhere = other.filter((ino) => findLog(this.#parts.shards, ino) === null);
    if (elsewhere.length === 0) {
      const refusal = this.#judge(command, bars, (ino) => this.#known(ino));
      return refusal && Promise.resolve(refusal);
    }
    const inodeOf = (copy: RecordCopy | undefined): Charged | null => (copy?.kind === "inode" ? copy.inode : null);
    return Promise.all(elsewhere.map((ino) => this.#parts.others.read({ kind: "inode", ino, withInline: false }))).then(
      (copies) => this.#judge(command, bars, (ino) => inodeOf(copies[elsewhere.indexOf(ino)]) ?? this.#known(ino)),
      (reason: unknown) => CfsError.from(reason),
    );
  }

  /** Without this, nodes of older releases may be there, which would not answer. */
  get #mayHaveQuotas(): boolean {
    return this.#parts.shards.list.some((log) => log !== null && (log.state.trees.number > 0 || log.state.quotas.ownerCount !== null));
  }

  /** A copy ends with its source, and has its holes. */
  #bytesOfCopy({ source, sourceOffsetBytes, target, targetOffsetBytes, lengthBytes, cut }: CopyRange): number {
    const from = cut === undefined ? findLog(this.#parts.shards, source)?.state.inode(source) : null;
    const copiedBytes = Math.min(lengthBytes, (from?.sizeBytes ?? Infinity) - sourceOffsetBytes);
    return copiedBytes <= 0 ? 0 : Math.min(this.#unallocated(target, targetOffsetBytes, copiedBytes), from?.allocatedBytes ?? Infinity);
  }

  /** All earlier commands of the mount are applied. */
  async #measure(command: Allocate | CopyRange): Promise<CfsError | null> {
    const [ino, bytes] =
      command.type === "copyRange"
        ? [command.target, this.#bytesOfCopy(command)]
        : [command.ino, this.#unallocated(command.ino, command.offsetBytes, command.lengthBytes)];
    const full = bytes === 0 ? null : await this.#parts.quotas?.tooFullFor(this.#accounts(this.#known(ino)), bytes);
    return full ? new CfsError("QUOTA", `the quota of ${this.#shown(full)} does not allow ${bytes} more bytes`) : null;
  }

  #known(ino: InodeNumber): Charged | undefined {
    return findLog(this.#parts.shards, ino)?.state.inode(ino) ?? this.#made.get(ino);
  }

  #judge(command: ClientCommand, bars: ReadonlySet<string>, inodeOf: (ino: InodeNumber) => Charged | undefined): CfsError | null {
    const [accounts, grown] = this.#growthOf(command, inodeOf) ?? [[], []];
    const full = accounts.find((account) => grown.some((measure) => bars.has(barName(account, measure))));
    return full === undefined ? null : new CfsError("QUOTA", `the quota of ${this.#shown(full)} is used up`);
  }

  /** A directory has the path that it had when its quota was set. */
  #shown(account: Account): string {
    if (account.kind !== "directory") return accountName(account);
    const path = this.#parts.shards.list.find((log) => log !== null)?.state.trees.get(account.id as InodeNumber)?.path;
    return path === undefined ? "a directory above it" : Buffer.from(path, "latin1").toString();
  }

  #trees(inode: Charged | undefined): Account[] {
    const state = this.#parts.shards.list.find((log) => log !== null)?.state as KvState;
    return placeOfTree(state, inode?.tree).quotas.map((id) => ({ kind: "directory", id }));
  }

  #accounts(inode: Charged | undefined): Account[] {
    return inode === undefined ? [] : [...this.#trees(inode), { kind: "user", id: inode.uid }, { kind: "group", id: inode.gid }];
  }

  #growthOf(command: ClientCommand, inodeOf: (ino: InodeNumber) => Charged | undefined): Growth | null {
    const entered = (from: InodeNumber, to: InodeNumber): Account[] => {
      const [source, target] = [inodeOf(from), inodeOf(to)];
      const left = this.#trees(source);
      return source === undefined ? [] : this.#trees(target).filter(({ id }) => !left.some((account) => account.id === id));
    };
    switch (command.type) {
      case "makeNode": {
        const parent = inodeOf(command.parent) ?? { uid: 0, gid: 0, mode: 0, nlink: 1 };
        const owners = { uid: command.caller.uid, gid: groupOfNew(parent, command.caller) };
        const made = { ...owners, tree: parent.tree, mode: parent.mode, nlink: command.name === null ? 0 : 1 };
        return [this.#accounts(this.#made.set(command.ino, made)), ["inodes"]];
      }
      case "write":
        return command.spill ? null : this.#filling(command.ino, command.offsetBytes, command.lengthBytes);
      case "allocate":
        return command.action === "punch" ? null : this.#filling(command.ino, command.offsetBytes, command.lengthBytes);
      case "copyRange":
        return this.#growthOfCopy(command);
      case "setXattr":
        return this.#growthOfXattr(command);
      case "link":
        if (command.restores === undefined && nameGrowthBytes(inodeOf(command.ino) ?? { nlink: 0 }) > 0)
          return [this.#accounts(inodeOf(command.ino)), ["bytes"]];
        return [command.restores === undefined ? entered(command.ino, command.parent) : this.#trees(inodeOf(command.parent)), measures];
      case "rename":
        return [entered(command.parent, command.newParent), measures];
      case "setAttributes": {
        const inode = inodeOf(command.ino);
        const user: Account[] = command.uid === null || command.uid === inode?.uid ? [] : [{ kind: "user", id: command.uid }];
        return [command.gid === null || command.gid === inode?.gid ? user : [...user, { kind: "group", id: command.gid }], measures];
      }
      default:
        return null;
    }
  }

  /**
   * A file without a name may take the place of its source, as an S3 object takes that of its
   * parts. It needs no space on the drives, so a quota that counts the source does not bar it.
   */
  #growthOfCopy({ source, target, targetOffsetBytes, lengthBytes, cut }: CopyRange): Growth | null {
    const growth = this.#filling(target, targetOffsetBytes, lengthBytes);
    if (growth === null || cut !== undefined || this.#known(target)?.nlink !== 0) return growth;
    const counting = this.#accounts(this.#known(source)).map(accountName);
    return [growth[0].filter((account) => !counting.includes(accountName(account))), growth[1]];
  }

  /**
   * Gateways of older releases meet the bar at the limit, where their records must still change.
   */
  #growthOfXattr(command: SetXattr): Growth | null {
    const state = findLog(this.#parts.shards, command.ino)?.state;
    if (state === undefined || xattrGrowthBytes(state, state.inode(command.ino), command) === 0) return null;
    const accounts = this.#accounts(this.#known(command.ino));
    const isOverdrawn = (account: Account): boolean => this.#parts.quotas?.bars.overdrawn.has(barName(account, "bytes")) === true;
    return [command.name.startsWith("trusted.cfs.") ? accounts.filter(isOverdrawn) : accounts, ["bytes"]];
  }

  #unallocated(ino: InodeNumber, offsetBytes: number, lengthBytes: number): number {
    const state = findLog(this.#parts.shards, ino)?.state;
    const inode = state?.inode(ino);
    // The state machine refuses a range that no file can have.
    if (offsetBytes + lengthBytes > fileSizeMax) return 0;
    return state && inode ? unallocatedBytes(state, inode, offsetBytes, lengthBytes) : lengthBytes;
  }

  #filling(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Growth | null {
    return this.#unallocated(ino, offsetBytes, lengthBytes) === 0 ? null : [this.#accounts(this.#known(ino)), ["bytes"]];
  }
}
