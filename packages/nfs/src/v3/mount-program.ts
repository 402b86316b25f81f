/**
 * MOUNT version 3 (RFC 1813, appendix I). A client sees only the shares that allow it, and only its
 * own mounts. Users of this machine whom the gateway admits see everything.
 */
import type { Logger } from "@cfs/core";
import { flavorNumbers } from "../kerberos/flavors.ts";
import { isGuest } from "../rpc/dispatcher.ts";
import type { Call, Peer, Program } from "../rpc/dispatcher.ts";
import { programs } from "../rpc/message-format.ts";
import type { Share } from "../shares/share.ts";
import type { ShareTable } from "../shares/share-table.ts";
import type { SharedFile } from "../shares/shared-file.ts";
import { refusal, statusNumbers, statusOf } from "../status.ts";
import type { Status } from "../status.ts";

const pathBytesMax = 1024;
const mountsMax = 1024;
const mountStatuses: readonly Status[] = ["PERM", "NOENT", "ACCES", "NOTDIR", "INVAL", "NAMETOOLONG"];

export class MountProgram implements Program {
  readonly name: string = "mount";
  readonly number: number = programs.mount;
  readonly version: number = 3;
  readonly allowsUdp: boolean = true;
  readonly procedures: Program["procedures"] = {
    1: { name: "MNT", run: (call) => this.#mount(call) },
    2: { name: "DUMP", run: (call) => this.#dump(call) },
    3: { name: "UMNT", run: ({ peer, args }) => this.#forget(peer.address, args.string(pathBytesMax)) },
    4: { name: "UMNTALL", run: ({ peer }) => this.#forget(peer.address, null) },
    5: { name: "EXPORT", run: (call) => this.#export(call) },
  };
  /** What clients have reported since the start. No right depends on it. */
  mounts: { readonly address: string; readonly path: string }[] = [];
  readonly #shares: ShareTable;
  readonly #logger: Logger;

  constructor(shares: ShareTable, logger: Logger) {
    this.#shares = shares;
    this.#logger = logger;
  }

  async #mount(call: Call): Promise<Status> {
    const { address } = call.peer;
    const path = call.args.string(pathBytesMax);
    try {
      const { handle, share } = await this.#directoryAt(path, call);
      const flavors = this.#shares.flavorsOf(share).map((flavor) => flavorNumbers[flavor]);
      call.reply.u32(statusNumbers.OK).string(handle).words(flavors);
      this.#forget(address, path);
      if (this.mounts.push({ address, path }) > mountsMax) this.mounts.shift();
      return "OK";
    } catch (reason) {
      const status = statusOf(reason, this.#logger);
      call.reply.u32(statusNumbers[mountStatuses.includes(status) ? status : "IO"]);
      return status;
    }
  }

  async #directoryAt(path: string, call: Call): Promise<SharedFile> {
    const names = namesOf(path);
    const share = this.#shares.list.find((one) => namesOf(one.path).every((name, index) => name === names[index]));
    if (share === undefined) {
      const shares = this.#shares.list.map(({ options }) => options.name).join(" ");
      this.#logger.warn("a client asked for a share that does not exist", { client: call.peer.address, path, shares });
      throw refusal("NOENT");
    }
    let file = await this.#shares.showRoot(share, call);
    for (const name of names.slice(namesOf(share.path).length)) file = await file.lookup(name);
    if (file.status.kind !== "directory") throw refusal("NOTDIR");
    return file;
  }

  #forget(address: string, path: string | null): Status {
    this.mounts = this.mounts.filter((mount) => mount.address !== address || (path !== null && mount.path !== path));
    return "OK";
  }

  #dump(call: Call): Status {
    const { peer, reply } = call;
    for (const { address, path } of isGuest(call) ? [] : this.mounts)
      if (address === peer.address || isOwn(peer)) reply.bool(true).string(address).string(path);
    reply.bool(false);
    return "OK";
  }

  #export(call: Call): Status {
    const { peer, reply } = call;
    const isShown = (share: Share): boolean => (isGuest(call) ? share.allows(call) : isOwn(peer) || share.allowsAddress(peer.address));
    for (const share of this.#shares.list.filter(isShown)) {
      reply.bool(true).string(share.path);
      for (const network of share.options.allow) reply.bool(true).string(network);
      reply.bool(false);
    }
    reply.bool(false);
    return "OK";
  }
}

function namesOf(path: string): string[] {
  return path.split("/").filter((name) => name !== "");
}

function isOwn({ address, localAddress }: Peer): boolean {
  return address === localAddress || address === "127.0.0.1" || address === "::1";
}
