/**
 * Who sends the calls that come from the gateway's own machine. AUTH_SYS only claims a user, and
 * here the kernel knows better.
 *
 * Invariant: only root speaks for other users. A low port alone does not prove root, because in a
 * container each user may bind one.
 */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { RecentMap } from "@cfs/core";
import type { CfsError, Clock } from "@cfs/core";
import { isOfThisMachine, peerUserOf } from "@cfs/native";
import type { Admission } from "@cfs/native";
import type { Awaitable } from "@cfs/vfs";
import { accountMs, nobody } from "../kerberos/accounts.ts";
import type { Credentials } from "./message-format.ts";

export interface LocalCaller {
  /** They replace those of each call without a ticket. Null for root, whose calls keep theirs. */
  readonly credentials: Credentials | null;
  /** Null for root, the gateway's own user, and those of --allow-user. */
  readonly refusal: CfsError | null;
  /** False if the kernel has named no user. */
  readonly isProven: boolean;
}

/** Only root of a machine can bind a port below this one. */
export const firstOpenPort: number = 1024;
const root: LocalCaller = { credentials: null, refusal: null, isProven: true };
const lookUpMs = 10_000;

function firstOpenPortHere(): number {
  try {
    return Math.min(firstOpenPort, Number(readFileSync("/proc/sys/net/ipv4/ip_unprivileged_port_start", "latin1")));
  } catch {
    // Then no port proves anything.
    return 0;
  }
}

/** Never rejects. A user whom the name service does not know has only the group of nobody. */
function credentialsOf(uid: number): Promise<Credentials> {
  return new Promise((resolve) => {
    execFile("id", ["-G", String(uid)], { cwd: "/", timeout: lookUpMs }, (failure, text) => {
      const [gid = nobody.gid, ...groups] = failure === null ? (text.match(/\d+/g) ?? []).map(Number) : [];
      resolve({ uid, gid, groups });
    });
  });
}

export class LocalCallers {
  readonly #admission: Admission;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #firstOpenPort: number = firstOpenPortHere();
  readonly #accounts = new RecentMap<number, { readonly atMs: number; readonly found: Promise<Credentials> }>(4096);

  constructor(admission: Admission, clock: Pick<Clock, "monotonicMs">) {
    this.#admission = admission;
    this.#clock = clock;
  }

  /** Undefined for another machine. Never rejects. */
  ofConnection(socket: Socket): Awaitable<LocalCaller | undefined> {
    const uid = peerUserOf(socket);
    if (uid === "remote") return undefined;
    if (uid === "unknown") return this.#byPort(socket.remotePort ?? firstOpenPort);
    if (uid === 0) return root;
    const refusal = this.#admission.refusal(uid, "this gateway");
    return this.#accountOf(uid).then((credentials) => ({ credentials, refusal, isProven: true }));
  }

  /** Undefined for another machine. The kernel names no sender of a datagram. */
  ofDatagram(address: string, port: number): LocalCaller | undefined {
    return isOfThisMachine(address) ? this.#byPort(port) : undefined;
  }

  #byPort(port: number): LocalCaller {
    if (port < this.#firstOpenPort) return root;
    return { credentials: nobody, refusal: this.#admission.refusal("unknown", "this gateway"), isProven: false };
  }

  #accountOf(uid: number): Promise<Credentials> {
    const [known, atMs] = [this.#accounts.get(uid), this.#clock.monotonicMs()];
    if (known !== undefined && atMs - known.atMs < accountMs) return known.found;
    const isOwn = uid === process.geteuid?.();
    const own = { uid, gid: process.getegid?.() ?? nobody.gid, groups: process.getgroups?.() ?? [] };
    return this.#accounts.set(uid, { atMs, found: isOwn ? Promise.resolve(own) : credentialsOf(uid) }).found;
  }
}
