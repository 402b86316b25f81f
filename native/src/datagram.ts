/** A UDP socket that answers from the address that was asked, which node:dgram cannot do. */
import { getSystemErrorName } from "node:util";
import { loadAddon } from "./binding.ts";

interface DatagramBinding {
  readonly lengthBytes: number;
  readonly address: string;
  readonly port: number;
}

interface SocketBinding {
  receive(target: Uint8Array): DatagramBinding | null;
  answer(datagram: DatagramBinding, bytes: Uint8Array): number;
  close(): void;
}

interface DatagramAddon {
  datagramBind(host: string, port: number, onReady: () => void): SocketBinding | number;
}

export interface Datagram {
  readonly bytes: Buffer;
  /** Of the sender. An IPv4 address has its plain form, also on a socket for IPv6. */
  readonly address: string;
  readonly port: number;
  /** Throws if the kernel does not take the bytes now. */
  answer(bytes: Uint8Array): void;
}

/** Takes one datagram in each turn of the event loop. Throws the errors that node:dgram would. */
export function listenForDatagrams(host: string, port: number, onDatagram: (datagram: Datagram) => void): { close(): void } {
  const scratch = Buffer.allocUnsafeSlow(1 << 16);
  const socket = (loadAddon() as DatagramAddon).datagramBind(host, port, () => receive(socket as SocketBinding));
  if (typeof socket === "number") throw systemError("bind", socket);
  return socket;

  function receive(from: SocketBinding): void {
    const received = from.receive(scratch);
    if (received === null) return;
    const answer = (bytes: Uint8Array): void => {
      const result = from.answer(received, bytes);
      if (result < 0) throw systemError("send", result);
    };
    onDatagram({ bytes: Buffer.from(scratch.subarray(0, received.lengthBytes)), address: received.address, port: received.port, answer });
  }
}

function systemError(call: string, errno: number): NodeJS.ErrnoException {
  const code = getSystemErrorName(errno);
  return Object.assign(new Error(`${call} ${code}`), { errno, code });
}
