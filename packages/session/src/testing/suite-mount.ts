/** A mount without a vfs: it sends single commands, and notes in order what it hears. */
import { inodeNumber, rootInode, shardKeyOf } from "@cfs/core";
import type { GrantedLease, InodeNumber, Name } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import type { Rejection, Remote } from "@cfs/vfs";

export const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

export class SuiteMount {
  readonly remote: Remote;
  /** Leases on the root directory, and recalls. */
  readonly heard: string[] = [];
  readonly rejections: Rejection[] = [];
  readonly lost: string[] = [];
  /** What a recalled lease waits for before it goes back. */
  beforeRelease: () => void = () => undefined;
  #held: GrantedLease[] = [];
  #seq = 0;
  #durableSeq = 0;
  #whenDurable: (() => void)[] = [];
  #counts: { begin: number; end: number } = { begin: 0, end: 0 };

  constructor(remote: Remote) {
    this.remote = remote;
    remote.listener = {
      onLeases: (leases) => this.#leased(leases),
      onRecall: (lease) => this.#recalled(lease),
      onLeasesExpired: () => void this.heard.push("expired"),
      claim: () => ({ leases: this.#held, openFiles: [] }),
      onProgress: ({ durableSeq }) => this.#progress(durableSeq),
      onRejected: (rejection) => void this.rejections.push(rejection),
      onSessionLost: (message) => this.#sessionLost(message),
    };
  }

  #leased(leases: readonly GrantedLease[]): void {
    this.#held.push(...leases);
    for (const { key: slot, mode } of leases) if (slot === shardKeyOf(rootInode)) this.heard.push(`may ${mode}`);
  }

  #recalled(lease: GrantedLease): void {
    this.heard.push(`recall ${lease.mode}`);
    this.beforeRelease();
    this.#held = this.#held.filter(({ key: slot }) => slot !== lease.key);
    if (lease.mode !== "none") this.#held.push(lease);
    this.remote.releaseLease(lease, []);
  }

  #progress(durableSeq: number): void {
    this.#durableSeq = durableSeq;
    for (const look of this.#whenDurable.splice(0)) look();
  }

  #sessionLost(message: string): void {
    this.lost.push(message);
    this.#seq = 0;
    this.#durableSeq = 0;
    this.#held = [];
    this.#counts = { begin: 0, end: 0 };
  }

  submit(command: ClientCommand, payload: readonly Uint8Array[] = [], release: (() => void) | null = null): void {
    this.remote.submit(++this.#seq, command, payload, release);
  }

  /** Resolves when everything that was submitted is durable. */
  async durable(): Promise<void> {
    this.remote.hurry();
    while (this.#durableSeq < this.#seq) await new Promise<void>((resolve) => this.#whenDurable.push(resolve));
  }

  /** Makes a file in the root directory, with the next number of the grant. */
  async make(name: string): Promise<InodeNumber> {
    if (this.#counts.begin === this.#counts.end) this.#counts = { ...(await this.remote.takeGrant(0)) };
    const ino = inodeNumber(this.#counts.begin++, shardKeyOf(rootInode));
    const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
    this.submit({ type: "makeNode", parent: rootInode, name: name as Name, ino, ...node, ...change });
    return ino;
  }

  write(ino: InodeNumber, offsetBytes: number, bytes: Uint8Array, release: (() => void) | null = null): void {
    const what = { type: "write", ino, offsetBytes, lengthBytes: bytes.length, source: { kind: "payload" } } as const;
    this.submit({ ...what, setTimes: true, killSetId: false, spill: false, ...change }, [bytes], release);
  }

  async read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
    const result = await this.remote.read(ino, offsetBytes, lengthBytes);
    const bytes = Buffer.concat(result.parts);
    result.release();
    return bytes;
  }

  /** All names of the root directory. */
  async names(perPage: number): Promise<string[]> {
    const names: string[] = [];
    for (let cookie = 0; ;) {
      const { entries, isEnd } = await this.remote.fetchDirectory(rootInode, cookie, perPage, false);
      names.push(...entries.map(({ name }) => name));
      if (isEnd) return names;
      cookie = entries.at(-1)?.cookie ?? cookie;
    }
  }
}
