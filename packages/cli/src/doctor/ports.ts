/**
 * Whether a server could listen at its addresses. The ports are looked up in /proc/net, because to
 * bind one for a moment could stop a server that starts just then.
 */
import { existsSync, readFileSync } from "node:fs";
import { createServer, SocketAddress } from "node:net";
import { isLoopback } from "@cfs/trust";
import { type Address, formatAddress } from "../input/parse.ts";
import { runProgram } from "../setup/run-program.ts";
import { type Finding, fine, problem, warning } from "./finding.ts";

type Protocol = "tcp" | "udp";

/** In proc_net(5): TCP_LISTEN, and TCP_CLOSE for a UDP socket without a peer. */
const boundState: Readonly<Record<Protocol, string>> = { tcp: "0A", udp: "07" };

/** The kernel prints words of 32 bits in its own byte order, and cfs runs on little-endian CPUs. */
function hostOf(hex: string): string {
  const bytes = Buffer.from(hex, "hex").swap32();
  if (bytes.length === 4) return bytes.join(".");
  const address = bytes.toString("hex").replaceAll(/(.{4})(?!$)/g, "$1:");
  return new SocketAddress({ address, family: "ipv6" }).address.replace(/^::ffff:(?=.*\.)/, "");
}

/** The addresses of this machine at which somebody has the port. */
function boundHosts(protocol: Protocol, port: number): string[] {
  const tables = [`/proc/net/${protocol}`, `/proc/net/${protocol}6`].filter((path) => existsSync(path));
  const line = new RegExp(`^ *\\d+: (\\w+):${port.toString(16).toUpperCase().padStart(4, "0")} \\S+ ${boundState[protocol]} `, "gm");
  return [...new Set(tables.flatMap((path) => [...readFileSync(path, "latin1").matchAll(line)].map(([, hex = ""]) => hostOf(hex))))];
}

export function isTaken(protocol: Protocol, port: number): boolean {
  return boundHosts(protocol, port).length > 0;
}

/** Binds a port that the kernel chooses. */
function whyNotOwn(host: string): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer().once("error", ({ code }: NodeJS.ErrnoException) => resolve(code ?? "EIO"));
    server.listen({ host, port: 0 }, () => server.close(() => resolve(null)));
  });
}

async function addressFinding(address: Address, protocols: readonly Protocol[], option: string): Promise<Finding> {
  const { host, port } = address;
  const cost = "a server cannot listen there";
  const why = await whyNotOwn(host);
  if (why !== null)
    return problem("port", `${host} is no address of this machine (${why})`, cost, `give ${option} one that \`ip addr\` shows`);
  const taken = protocols.find((protocol) => isTaken(protocol, port));
  if (taken === undefined) return fine("port", `${formatAddress(address)} is free`);
  const next = `stop it (ss -lntup names it), or choose another port with ${option}`;
  return problem("port", `another program uses ${taken.toUpperCase()} port ${port}`, cost, next);
}

/** RHEL runs firewalld by default. */
async function firewallFindings({ host, port }: Address, signal: AbortSignal): Promise<Finding[]> {
  if (isLoopback(host)) return [];
  const ports = [`${port}/tcp`, `${port}/udp`];
  const answers = await Promise.all(ports.map((one) => runProgram(["firewall-cmd", `--query-port=${one}`], { signal, timeoutMs: 5_000 })));
  if (!answers.some(({ out }) => out.trim() === "no")) return [];
  const next = `run: firewall-cmd --permanent ${ports.map((one) => `--add-port=${one}`).join(" ")} && firewall-cmd --reload`;
  return [warning("port.firewall", `firewalld does not open port ${port}`, "other machines may not reach this server", next)];
}

export interface PortPlan {
  readonly listen: Address;
  readonly http: Address | null;
  /** The server of this machine has the ports already. */
  readonly isRunning: boolean;
}

export async function portFindings({ listen, http, isRunning }: PortPlan, signal: AbortSignal): Promise<Finding[]> {
  const bound = isRunning ? boundHosts("tcp", listen.port) : [];
  // A server may have other flags than this command, and without certificates it stays on loopback.
  const hosts = bound.includes(listen.host) ? [listen.host] : bound;
  if (hosts.length > 0) {
    const where = hosts.map((host) => formatAddress({ ...listen, host })).join(" and ");
    const open = hosts.find((host) => !isLoopback(host));
    const found = `the server of this machine listens on ${where}${open === undefined ? ", where no other machine reaches it" : ""}`;
    return [fine("port", found), ...(open === undefined ? [] : await firewallFindings({ ...listen, host: open }, signal))];
  }
  const firewall = await firewallFindings(listen, signal);
  const metrics = http === null ? [] : [await addressFinding(http, ["tcp"], "--http")];
  return [await addressFinding(listen, ["tcp", "udp"], "--listen"), ...metrics, ...firewall];
}
