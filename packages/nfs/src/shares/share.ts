/**
 * One share: who may use it, as which user, and its file handles.
 *
 * Handle: | tag of the share 8 | signature 8 | id of the file 8 to 48 |
 * The signature is an HMAC of tag, root and id. So a client cannot name a file that it never looked
 * up, and a handle is stale when its share shows another directory.
 */
import { createHmac, hash } from "node:crypto";
import { BlockList, isIP } from "node:net";
import { assert, RecentMap } from "@cfs/core";
import type { CallFigures, Random } from "@cfs/core";
import type { Caller } from "@cfs/vfs";
import { nobody } from "../kerberos/accounts.ts";
import type { Flavor } from "../kerberos/flavors.ts";
import { isGuest } from "../rpc/dispatcher.ts";
import type { Sender } from "../rpc/dispatcher.ts";
import { firstOpenPort } from "../rpc/local-callers.ts";
import type { LocalCaller } from "../rpc/local-callers.ts";
import type { Credentials } from "../rpc/message-format.ts";
import type { FileId, FileTree } from "./file-tree.ts";

export interface ShareOptions {
  /** The path that clients mount, such as "/photos". */
  readonly name: string;
  readonly isReadOnly: boolean;
  /** Which users of clients act as the anonymous user. */
  readonly squash: "none" | "root" | "all";
  readonly anonymousUid: number;
  readonly anonymousGid: number;
  /** Addresses, networks such as "10.0.0.0/8", or "*". */
  readonly allow: readonly string[];
  /** Without a ticket, another machine must call from a port that only its root can use. */
  readonly needsPrivilegedPort: boolean;
  /** The weakest flavour that it takes. Default: sys. */
  readonly sec?: Flavor | undefined;
  /** Changes of names and attributes are durable before their reply. */
  readonly syncsChanges: boolean;
}

export interface ShareParts {
  readonly tree: FileTree;
  /** The directory of the tree that the share shows. */
  readonly root: FileId;
  readonly handleKey: Uint8Array;
  readonly random: Random;
  /** Counts the bytes, for metrics. */
  readonly calls?: CallFigures | undefined;
  /** Whether a user of this machine can get to the top directory without the gateway. */
  readonly isInReach?: ((user: Caller) => boolean) | undefined;
}

export interface ShareCaller extends Caller {
  /**
   * Whether files keep the setuid and setgid bits that this caller gives them. A caller who is not
   * root of its machine could use such a file to become another user outside of the share.
   */
  readonly maySetId: boolean;
}

export const tagBytes = 8;
const headBytes = 16;
/** To the kernel, this id means "no change". */
export const noId = 0xffff_ffff;

export function tagOf(path: string): string {
  return hash("sha256", path, "buffer").toString("latin1", 0, tagBytes);
}

export class Share {
  readonly options: ShareOptions;
  readonly tree: FileTree;
  readonly root: FileId;
  /** The name as bytes. */
  readonly path: string;
  readonly tag: string;
  readonly sec: Flavor;
  readonly calls: CallFigures | undefined;
  readonly #sign: (id: FileId) => string;
  readonly #random: Random;
  readonly #isInReach: ShareParts["isInReach"];
  /** By connection, so a new one obeys a `chmod` above the share. */
  readonly #guests = new WeakMap<LocalCaller, boolean>();
  readonly #networks = new BlockList();
  readonly #allowed = new RecentMap<string, boolean>(4096);
  readonly #handles = new RecentMap<FileId, string>(1024);
  #verifier = { lossCount: -1, text: "" };

  constructor({ tree, root, handleKey, random, calls, isInReach }: ShareParts, options: ShareOptions) {
    this.options = options;
    this.tree = tree;
    this.root = root;
    this.calls = calls;
    this.sec = options.sec ?? "sys";
    this.path = Buffer.from(options.name).toString("latin1");
    this.tag = tagOf(this.path);
    this.#sign = hmacWith(
      createHmac("sha256", handleKey)
        .update(this.tag + root, "latin1")
        .digest(),
    );
    this.#random = random;
    this.#isInReach = isInReach;
    for (const network of options.allow.flatMap((one) => (one === "*" ? ["0.0.0.0/0", "::/0"] : [one]))) {
      const [address = "", bits] = network.split("/");
      if (bits === undefined) this.#networks.addAddress(address, familyOf(address));
      else this.#networks.addSubnet(address, Number(bits), familyOf(address));
    }
  }

  /** A client sends its uncommitted writes again when these 8 bytes change. */
  get writeVerifier(): string {
    const { lossCount } = this.tree;
    if (lossCount !== this.#verifier.lossCount)
      this.#verifier = { lossCount, text: String.fromCharCode(...this.#random.bytes(new Uint8Array(8))) };
    return this.#verifier.text;
  }

  /** Takes over the verifier of a gateway that has stopped without a loss. */
  resumeVerifier(text: string): void {
    this.#verifier = { lossCount: 0, text };
  }

  allowsAddress(address: string): boolean {
    return this.#allowed.get(address) ?? this.#allowed.set(address, this.#networks.check(address, familyOf(address)));
  }

  allows({ peer: { address, port, localAddress, local }, principal }: Sender): boolean {
    // This machine can connect through any of its addresses.
    if (!this.allowsAddress(address) && !(address === localAddress && this.allowsAddress("127.0.0.1"))) return false;
    if (principal !== null) return true;
    if (local === undefined) return port < firstOpenPort || !this.options.needsPrivilegedPort;
    return local.refusal === null || this.#takesGuest(local);
  }

  /** A guest acts as itself, and so gains nothing by a directory that it can open anyway. */
  #takesGuest(guest: LocalCaller): boolean {
    const { credentials, isProven } = guest;
    if (credentials === null || !isProven || this.#isInReach === undefined) return false;
    if (!this.#guests.has(guest)) this.#guests.set(guest, this.#isInReach({ ...credentials, pid: 0 }));
    return this.#guests.get(guest) === true;
  }

  callerOf(credentials: Credentials | null, sender?: Sender): ShareCaller {
    const { squash, anonymousUid, anonymousGid } = this.options;
    // The anonymous user often owns all files.
    if (sender !== undefined && isGuest(sender)) return { ...(credentials ?? nobody), pid: 0, maySetId: false };
    const isOfRoot = sender !== undefined && sender.peer.port < firstOpenPort && !sender.peer.local?.credentials;
    const maySetId = squash === "none" || isOfRoot;
    if (credentials === null || squash === "all") return { uid: anonymousUid, gid: anonymousGid, pid: 0, groups: [], maySetId };
    const mapped = (id: number, anonymous: number): number => (id === noId || (id === 0 && squash === "root") ? anonymous : id);
    const groups = credentials.groups.map((gid) => mapped(gid, anonymousGid));
    return { uid: mapped(credentials.uid, anonymousUid), gid: mapped(credentials.gid, anonymousGid), pid: 0, groups, maySetId };
  }

  handleOf(id: FileId): string {
    const known = this.#handles.get(id);
    if (known !== undefined) return known;
    const signature = this.#sign(id);
    return this.#handles.set(id, this.tag + signature.slice(0, headBytes - tagBytes) + id);
  }

  /** Null if this share did not make the handle. */
  idOf(handle: string): FileId | null {
    const id = handle.slice(headBytes);
    if (id === "" || id.length > 48) return null;
    const right = this.handleOf(id);
    // The time must not show how much of the signature is right.
    let difference = 0;
    for (let at = 0; at < headBytes; at++) difference |= right.charCodeAt(at) ^ handle.charCodeAt(at);
    return difference === 0 ? id : null;
  }
}

/**
 * HMAC-SHA256 (RFC 2104) with a key of 32 bytes, for texts of up to 128 bytes. Each new file needs
 * one, and `createHmac` takes several times as long as these two hashes.
 */
export function hmacWith(key: Uint8Array): (text: string) => string {
  const blockBytes = 64;
  const padded = (pad: number, restBytes: number): Buffer =>
    Buffer.from(Array.from({ length: blockBytes + restBytes }, (_, at) => pad ^ (key[at] ?? 0)));
  const [inner, outer] = [padded(0x36, 128), padded(0x5c, 32)];
  return (text) => {
    assert(text.length <= 128, "the signature covers the whole text");
    outer.write(hash("sha256", inner.subarray(0, blockBytes + inner.write(text, blockBytes, "latin1")), "binary"), blockBytes, "latin1");
    return hash("sha256", outer, "binary");
  };
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIP(address) === 6 ? "ipv6" : "ipv4";
}
