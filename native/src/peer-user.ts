/**
 * The user at the other end of a connection, as the kernel names it. A loopback address proves
 * nothing, because each user of a machine can connect from it.
 *
 * Invariant: a number is the user who holds the other end now. In any doubt the result is a word.
 * Sources: unix(7), sock_diag(7), rtnetlink(7), user_namespaces(7).
 */
import { readFileSync } from "node:fs";
import { isIPv4 } from "node:net";
import type { Socket } from "node:net";
import { loadAddon } from "./binding.ts";
import { localPeerUid } from "./local.ts";

/**
 * * "remote": the other end is on another machine, or in another network namespace.
 * * "unknown": it has closed, its user has no id in this user namespace, or the kernel is silent.
 */
export type PeerUser = number | "remote" | "unknown";

interface NetlinkAddon {
  netlinkAsk(protocol: number, request: Uint8Array, target: Uint8Array): number;
}

const netlink = { route: 0, sockDiag: 4, headerBytes: 16, isRequest: 1, error: 2, sockDiagByFamily: 20, getRoute: 26 } as const;
const tcp = { protocol: 6, established: 1, synReceived: 3, listening: 10 } as const;
const family = { ipv4: 2, ipv6: 10 } as const;
const localRoute = 2;
const destinationAttribute = 1;
const noUid = 0xffff_ffff;
const mappedPrefix = Buffer.from("00000000000000000000ffff", "hex");

/** `connection`: a connected TCP or Unix socket, or the descriptor of a Unix socket. */
export function peerUserOf(connection: Socket | number): PeerUser {
  if (typeof connection === "number") return named(localPeerUid(connection));
  const { localAddress, localPort, remoteAddress, remotePort } = connection;
  if (localAddress === undefined || localPort === undefined || remoteAddress === undefined || remotePort === undefined)
    return peerUserOf((Reflect.get(connection, "_handle") as { fd?: number } | null)?.fd ?? -1);
  if (!isOfThisMachine(remoteAddress)) return "remote";
  return ownerOf({ address: bytesOf(remoteAddress), port: remotePort }, { address: bytesOf(localAddress), port: localPort });
}

/** Whether the kernel delivers packets for an IP address to itself. In doubt it does. */
export function isOfThisMachine(address: string): boolean {
  const bytes = bytesOf(address);
  // struct rtmsg, and one attribute.
  const request = Buffer.concat([Buffer.alloc(16), bytes]);
  request.set([familyOf(bytes), bytes.length * 8]);
  request.writeUInt16LE(4 + bytes.length, 12);
  request.writeUInt16LE(destinationAttribute, 14);
  const answer = ask(netlink.route, netlink.getRoute, request);
  return answer === "failed" || (answer !== "none" && answer[7] === localRoute);
}

interface End {
  readonly address: Buffer;
  readonly port: number;
}

interface TcpSocket {
  readonly state: number;
  readonly from: End;
  readonly to: End;
  readonly uid: number;
  /** 0 while no process holds the socket. */
  readonly inode: number;
}

/** The owner of the TCP socket that is connected from `from` to `to`. */
function ownerOf(from: End, to: End): PeerUser {
  const connected = (): TcpSocket | null => {
    // Where no socket has both ends, the kernel describes a listener instead.
    const socket = describe(from, to);
    const isOpen = socket?.state === tcp.established || socket?.state === tcp.synReceived;
    return isOpen && isSame(socket.from, from) && isSame(socket.to, to) ? socket : null;
  };
  let socket = connected();
  if (socket?.inode === 0) {
    // No process has accepted it yet, and the kernel may show the user 0. A listener takes its
    // queue along when it closes. So if the socket still waits afterwards, this was its listener.
    const listener = describe(from, { ...to, port: 0 });
    socket = connected();
    if (socket?.inode === 0) socket = listener?.state === tcp.listening ? listener : null;
  }
  return socket === null || socket.inode === 0 ? "unknown" : named(socket.uid);
}

function isSame(one: End, other: End): boolean {
  return one.port === other.port && one.address.equals(other.address);
}

function describe(from: End, to: End): TcpSocket | null {
  // struct inet_diag_req_v2. All ones mean any state, and no cookie.
  const request = Buffer.alloc(56).fill(0xff, 4, 8).fill(0xff, 48);
  request.set([familyOf(from.address), tcp.protocol]);
  request.writeUInt16BE(from.port, 8);
  request.writeUInt16BE(to.port, 10);
  request.set(from.address, 12);
  request.set(to.address, 28);
  const answer = ask(netlink.sockDiag, netlink.sockDiagByFamily, request);
  if (typeof answer === "string") return null;
  // struct inet_diag_msg
  const endAt = (addressAt: number, portAt: number): End => ({
    address: unmapped(answer.subarray(addressAt, addressAt + (answer[0] === family.ipv4 ? 4 : 16))),
    port: answer.readUInt16BE(portAt),
  });
  return { state: answer.readUInt8(1), from: endAt(8, 4), to: endAt(24, 6), uid: answer.readUInt32LE(64), inode: answer.readUInt32LE(68) };
}

/** The body of the answer. "none": the kernel has no such thing. */
function ask(protocol: number, type: number, body: Buffer): Buffer | "none" | "failed" {
  const request = Buffer.concat([Buffer.alloc(netlink.headerBytes), body]);
  request.writeUInt32LE(request.length, 0);
  request.writeUInt16LE(type, 4);
  request.writeUInt16LE(netlink.isRequest, 6);
  const answer = Buffer.alloc(netlink.headerBytes + 72);
  if ((loadAddon() as NetlinkAddon).netlinkAsk(protocol, request, answer) < netlink.headerBytes) return "failed";
  return answer.readUInt16LE(4) === netlink.error ? "none" : answer.subarray(netlink.headerBytes);
}

function familyOf(address: Buffer): number {
  return address.length === 4 ? family.ipv4 : family.ipv6;
}

/** Four bytes for IPv4, also in its mapped form, and else sixteen. */
function bytesOf(address: string): Buffer {
  if (isIPv4(address)) return Buffer.from(address.split(".").map(Number));
  // The URL parser turns a dotted end into groups.
  const halves = new URL(`http://[${address.replace(/%.*/, "")}]`).hostname.slice(1, -1).split("::");
  const [head = "", tail = ""] = halves.map((half) => half.replaceAll(/(\w+):?/g, (_all, group: string) => group.padStart(4, "0")));
  return unmapped(Buffer.from(head + tail.padStart(32 - head.length, "0"), "hex"));
}

function unmapped(address: Buffer): Buffer {
  return address.subarray(0, mappedPrefix.length).equals(mappedPrefix) ? address.subarray(mappedPrefix.length) : address;
}

let overflowUid: number | undefined;

function named(uid: number): PeerUser {
  overflowUid ??= readOverflowUid();
  return uid < 0 || uid === noUid || uid === overflowUid ? "unknown" : uid;
}

/** The id that stands for all users whom this user namespace does not map, if there are any. */
function readOverflowUid(): number {
  const read = (path: string, otherwise: string): string => {
    try {
      return readFileSync(path, "latin1");
    } catch {
      return otherwise;
    }
  };
  const isAllMapped = /^\s*0\s+0\s+4294967295\s*$/.test(read("/proc/self/uid_map", ""));
  return isAllMapped ? noUid : Number(read("/proc/sys/kernel/overflowuid", "65534"));
}
