/**
 * The packets of membership over UDP, on the number of the port where the node listens for streams.
 * What is lost on the way is lost: membership expects that.
 */
import { createSocket } from "node:dgram";
import type { RemoteInfo, Socket } from "node:dgram";
import { isIPv6 } from "node:net";
import { CfsError, formatAddress } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { PacketNetwork } from "@cfs/membership";
import { addressOf } from "@cfs/rpc";
import type { Address } from "@cfs/rpc";

export class UdpNetwork implements PacketNetwork {
  readonly #socket: Socket;

  private constructor(socket: Socket, logger: Logger) {
    this.#socket = socket;
    socket.on("error", (reason) => logger.warn("the socket of membership reports an error", { reason: reason.message }));
  }

  static async open(listen: Address, logger: Logger): Promise<UdpNetwork> {
    const socket = createSocket(isIPv6(listen.host) ? "udp6" : "udp4");
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    socket.once("error", reject);
    socket.bind({ address: listen.host, port: listen.port }, resolve);
    try {
      await promise;
    } catch (cause) {
      socket.close();
      throw new CfsError("ADDRESS_IN_USE", `the server cannot use UDP on ${formatAddress(listen)}`, { cause });
    }
    socket.off("error", reject);
    socket.unref();
    return new UdpNetwork(socket, logger);
  }

  send(address: string, packet: Uint8Array): void {
    const { host, port } = addressOf(address);
    this.#socket.send(packet, port, host, () => undefined);
  }

  onPacket(receive: (packet: Uint8Array, from: string) => void): () => void {
    const heard = (packet: Uint8Array, { address, port }: RemoteInfo): void => receive(packet, formatAddress({ host: address, port }));
    this.#socket.on("message", heard);
    return () => void this.#socket.off("message", heard);
  }

  close(): Promise<void> {
    return new Promise((resolve) => void this.#socket.close(resolve));
  }
}
