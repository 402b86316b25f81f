/**
 * How NFSv3 clients find the port (RFC 1833). The gateway registers with the machine's rpcbind. If
 * there is none, it answers on port 111 itself.
 */
import type { Call, Procedure, Program } from "./dispatcher.ts";
import { programs } from "./message-format.ts";
import { portmapPort, RpcClient } from "./rpc-client.ts";
import { XdrWriter } from "./xdr-format.ts";

const tcp = 6;
const udp = 17;

export function portmapPrograms(served: readonly Program[], port: number): Program[] {
  const common = { name: "portmap", number: programs.portmap, allowsUdp: true };
  const entries = [...[2, 3, 4].map((version) => ({ ...common, version })), ...served].flatMap(({ number, version, allowsUdp }) =>
    (allowsUdp ? [false, true] : [false]).map((isUdp) => ({
      number,
      version,
      isUdp,
      port: number === programs.portmap ? portmapPort : port,
    })),
  );
  // For an unknown version the program itself reports which ones it has.
  const portOf = (number: number, isUdp: boolean): number => entries.find((one) => one.number === number && one.isUdp === isUdp)?.port ?? 0;
  const procedure = (name: string, run: (call: Call) => unknown): Procedure => ({
    name,
    run(call) {
      run(call);
      return "OK";
    },
  });
  const refusals = { 1: procedure("SET", ({ reply }) => reply.bool(false)), 2: procedure("UNSET", ({ reply }) => reply.bool(false)) };
  const getPort = procedure("GETPORT", ({ args, reply }) => {
    const [number, , protocol] = [args.u32(), args.u32(), args.u32()];
    reply.u32(portOf(number, protocol === udp));
  });
  const dump = procedure("DUMP", ({ reply }) => {
    for (const one of entries)
      reply
        .bool(true)
        .u32(one.number)
        .u32(one.version)
        .u32(one.isUdp ? udp : tcp)
        .u32(one.port);
    reply.bool(false);
  });
  const dumpAddresses = procedure("DUMP", ({ reply }) => {
    for (const one of entries) {
      reply.bool(true).u32(one.number).u32(one.version);
      for (const text of [one.isUdp ? "udp" : "tcp", universalAddress("0.0.0.0", one.port), "cfs"]) reply.string(text);
    }
    reply.bool(false);
  });
  const getAddress = procedure("GETADDR", ({ args, reply, peer }) => {
    const [number, , netId, asked] = [args.u32(), args.u32(), args.string(16), args.string(64)];
    const found = portOf(number, netId.startsWith("udp"));
    // Behind address translation, only the client knows under which address it reaches us.
    const host = /^(.+)\.\d+\.\d+$/.exec(asked)?.[1] ?? peer.localAddress ?? anyHost(netId);
    reply.string(found === 0 ? "" : universalAddress(host, found));
  });
  return [
    { ...common, version: 2, procedures: { ...refusals, 3: getPort, 4: dump } },
    ...[3, 4].map((version) => ({ ...common, version, procedures: { ...refusals, 3: getAddress, 4: dumpAddresses } })),
  ];
}

function anyHost(netId: string): string {
  return netId.endsWith("6") ? "::" : "0.0.0.0";
}

function universalAddress(host: string, port: number): string {
  return `${host}.${port >> 8}.${port & 255}`;
}

/**
 * Registers the programs with rpcbind, or removes them. It never touches the entry of another
 * server, and returns the names of the programs that it had to leave out.
 */
export async function setRegistered(served: readonly Program[], port: number, isRegistered: boolean): Promise<string[]> {
  // The socket file may belong to the rpcbind of another network namespace, so TCP comes first.
  using asked = await RpcClient.connect({ host: "127.0.0.1", port: portmapPort });
  using rpcbind = await RpcClient.connect({ path: "/run/rpcbind.sock" }).catch(() =>
    RpcClient.connect({ host: "127.0.0.1", port: portmapPort }),
  );
  const missing: string[] = [];
  for (const { name, number, version, allowsUdp } of served) {
    const isOurs = [0, port].includes(await asked.portOf(number, version));
    for (const netId of isOurs ? ["tcp", "tcp6", ...(allowsUdp ? ["udp", "udp6"] : [])] : []) {
      const entry = new XdrWriter()
        .u32(number)
        .u32(version)
        .string(netId)
        .string(universalAddress(anyHost(netId), port))
        .string("cfs");
      await rpcbind.call(programs.portmap, 3, isRegistered ? 1 : 2, entry);
    }
    if ((await asked.portOf(number, version)) !== port) missing.push(name);
  }
  return missing;
}
