/**
 * What a node and its keeper tell each other: one line of JSON for each message.
 *
 * Both may be of different releases. So a message never changes its meaning, and unknown types and
 * fields are ignored. A message with `devices` carries two descriptors for each: /dev/fuse, and the
 * hand-over.
 */
import { closeSync } from "node:fs";
import type { Socket } from "node:net";
import type { MountDescriptors } from "@cfs/mount";
import { passedFdsMax, PassingSocket } from "@cfs/native";

export interface HeldMount extends MountDescriptors {
  /** MAJOR:MINOR. */
  readonly device: string;
}

export type KeeperMessage =
  /** The first message of a keeper, with all that it holds. */
  | { readonly type: "hello" }
  /** The keeper shall hold only these mounts. Unless `isNeeded`, it may leave without a word. */
  | { readonly type: "hold"; readonly isNeeded: boolean }
  /** The answer to each `hold`. */
  | { readonly type: "holds" }
  /** The keeper wants to end. */
  | { readonly type: "leave" }
  /** The node counts on this keeper no more. */
  | { readonly type: "go" };

export interface Peer {
  send(message: KeeperMessage, mounts?: readonly HeldMount[]): void;
  close(): void;
}

export interface PeerHandlers {
  /** It owns the descriptors of `mounts`, which only `hello` and `hold` have. */
  onMessage(message: KeeperMessage, mounts: readonly HeldMount[]): void;
  onEnd(): void;
}

export const mountsMax: number = passedFdsMax / 2;

export function release(mounts: readonly HeldMount[]): void {
  for (const { fuse, handOver } of mounts) for (const fd of [fuse, handOver]) closeSync(fd);
}

function decode(line: string, fds: readonly number[]): [KeeperMessage, HeldMount[]] | null {
  try {
    const { devices = [], ...message } = JSON.parse(line) as KeeperMessage & { devices?: string[] };
    const mounts = devices.map((device, at) => ({ device, fuse: fds[2 * at] as number, handOver: fds[2 * at + 1] as number }));
    return fds.length === 2 * mounts.length ? [message, mounts] : null;
  } catch {
    // No message of cfs. The caller ends the connection.
    return null;
  }
}

/** `socket` has been paused from its start. Null if the other end is not root. */
export function openPeer(socket: Socket, handlers: PeerHandlers): Peer | null {
  let isAccepted = false;
  const passing: PassingSocket = new PassingSocket(socket, {
    onEnd: () => (isAccepted ? handlers.onEnd() : undefined),
    onLine(line, fds) {
      const decoded = decode(line, fds);
      const isTaken = decoded?.[0].type === "hello" || decoded?.[0].type === "hold";
      if (!isTaken) for (const fd of fds) closeSync(fd);
      if (decoded === null) passing.close();
      else handlers.onMessage(decoded[0], isTaken ? decoded[1] : []);
    },
  });
  isAccepted = passing.peerUid === 0;
  if (!isAccepted) passing.close();
  const send: Peer["send"] = (message, mounts = []) =>
    passing.send(
      JSON.stringify({ ...message, devices: mounts.map(({ device }) => device) }),
      mounts.flatMap(({ fuse, handOver }) => [fuse, handOver]),
    );
  return isAccepted ? { send, close: () => passing.close() } : null;
}
