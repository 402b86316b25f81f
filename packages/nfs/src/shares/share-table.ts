/** All shares of a gateway. Every call reaches its files here, so every call is checked. */
import { RecentMap } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { nobody } from "../kerberos/accounts.ts";
import { flavorsFrom, isWeaker, senderOf } from "../kerberos/flavors.ts";
import type { Flavor } from "../kerberos/flavors.ts";
import { KerberosRefusals } from "../kerberos/refusals.ts";
import { isGuest } from "../rpc/dispatcher.ts";
import type { Call, Peer, Sender } from "../rpc/dispatcher.ts";
import { refusal, statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import { andThen } from "./file-tree.ts";
import type { Detail, FileId } from "./file-tree.ts";
import { tagBytes } from "./share.ts";
import type { Share } from "./share.ts";
import { SharedFile } from "./shared-file.ts";

export interface Located {
  readonly share: Share;
  readonly id: FileId;
}

export class ShareTable {
  readonly list: readonly Share[];
  readonly refusals: KerberosRefusals;
  readonly hasKerberos: boolean;
  readonly #logger: Logger;
  readonly #verified = new RecentMap<string, Located>(16_384);

  constructor(list: readonly Share[], logger: Logger, hasKerberos: boolean) {
    this.refusals = new KerberosRefusals(logger);
    this.hasKerberos = hasKerberos;
    this.list = list;
    this.#logger = logger;
  }

  /** Checks the handle, the client and its flavour, but not whether the file exists. */
  locate(handle: string, call: Call): Located {
    const located = this.#find(handle);
    const { share } = located;
    if (!share.allows(call)) this.refuse([share], call.peer);
    if (!isWeaker(call.principal, share.sec) || call.isExempt === true) return located;
    this.refusals.add("weak", { client: call.peer.address, sender: senderOf(call.principal), share: share.options.name, needs: share.sec });
    throw refusal("WRONGSEC");
  }

  /** The locks of NFSv3 belong to machines, so a guest could release those of other users. */
  allowsLocks(sender: Sender): boolean {
    return !isGuest(sender) && this.list.some((share) => share.allows(sender));
  }

  /** Null stands for the directories above the shares. */
  flavorsOf(share: Share | null): readonly Flavor[] {
    return this.hasKerberos ? flavorsFrom(share?.sec ?? "sys") : ["sys"];
  }

  /**
   * For what a client asks before it knows the flavour of a share (RFC 2623, section 2.3.2). A call
   * that is too weak passes as nobody. With "top", it passes only for the top directory.
   */
  exempt(handle: string, call: Call, where: "top" | "anywhere"): Call {
    if (!this.hasKerberos) return call;
    const { share, id } = this.#find(handle);
    const isExempt = isWeaker(call.principal, share.sec) && (where === "anywhere" || id === share.root);
    return isExempt ? { ...call, credentials: nobody, isExempt } : call;
  }

  #find(handle: string): Located {
    return this.#verified.get(handle) ?? this.#verified.set(handle, this.#verify(handle));
  }

  #verify(handle: string): Located {
    if (handle.length <= 2 * tagBytes) throw refusal("BADHANDLE");
    const share = this.list.find(({ tag }) => handle.startsWith(tag));
    const id = share?.idOf(handle) ?? null;
    if (share === undefined || id === null) throw refusal("STALE");
    return { share, id };
  }

  /** Logs why none of these shares lets the client in. */
  refuse(shares: readonly Share[], { address, localAddress, local }: Peer): never {
    const isListed = shares.some((share) => share.allowsAddress(address) || (address === localAddress && share.allowsAddress("127.0.0.1")));
    const next = !isListed
      ? `to let it in, add --allow ${address}, or the same under "allow" in the configuration`
      : local?.refusal
        ? `${local.refusal.text}; ${String(local.refusal.details["next"])}`
        : 'the client must use a port below 1024, or the gateway needs --no-privileged-ports or "privileged-ports: false"';
    this.#logger.warn("a client is not allowed", { client: address, shares: shares.map(({ options }) => options.name).join(" "), next });
    throw refusal("ACCES");
  }

  open(handle: string, call: Call, detail: Detail = "usual"): Awaitable<SharedFile> {
    const { share, id } = this.locate(handle, call);
    // Only a call that has changed nothing yet can be repeated.
    if (call.storage === null && call.peer.stuck?.has(share.tree) === true) {
      this.#logger.warn("the storage of a share does not answer; its clients wait", {
        share: share.options.name,
        client: call.peer.address,
      });
      throw refusal("DELAY");
    }
    call.storage = share.tree;
    return andThen(
      share.tree.status(id, detail),
      (status) => new SharedFile(share, { id, status }, share.callerOf(call.credentials, call), detail === "rights"),
    );
  }

  openRoot(share: Share, call: Call): Awaitable<SharedFile> {
    return this.open(share.handleOf(share.root), call);
  }

  /** As `openRoot`, with any flavour. */
  showRoot(share: Share, call: Call): Awaitable<SharedFile> {
    return this.openRoot(share, this.exempt(share.handleOf(share.root), call, "top"));
  }

  /** How many sessions with servers have been lost. */
  get epoch(): number {
    return this.list.reduce((sum, { tree }) => sum + tree.sessionLossCount, 0);
  }

  /**
   * A call that began in an earlier epoch may have failed only because of that, so it is repeated.
   */
  statusOf(reason: unknown, epoch: number): Status {
    const status = statusOf(reason, this.#logger);
    return (status === "IO" || status === "STALE") && epoch !== this.epoch ? "DELAY" : status;
  }
}
