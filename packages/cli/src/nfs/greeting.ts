/** What a gateway prints at its start: what it serves, who may do what, and how to mount it. */
import { BlockList, isIPv4 } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { shellWord, shownText } from "@cfs/core";
import type { GatewayConfig, NfsGateway, ServedShare, ShareConfig } from "@cfs/nfs/gateway";
import { formatAddress } from "../input/parse.ts";
import { hasSmallRealm, smallRealmNote } from "../input/principal.ts";
import { nfsPort, ownMachine, securityFlavors } from "./values.ts";

export function sourceText({ source }: ShareConfig, { stores }: GatewayConfig): string {
  if ("directory" in source) return `the files in ${shownText(source.directory)}`;
  const store = stores.get(source.metadata);
  if (store?.type === "cluster" && source.content === source.metadata)
    return `the directory ${source.path} of the cfs server ${formatAddress(store.server)}`;
  const isLost = store?.type === "memory" || stores.get(source.content)?.type === "memory";
  return `metadata in "${source.metadata}", content in "${source.content}"${isLost ? "; LOST when the gateway stops" : ""}`;
}

export function greeting(config: GatewayConfig, gateway: NfsGateway, hasFile: boolean): string[] {
  const { port } = config;
  const setting = (key: string, value: string): string =>
    hasFile ? `"${key}: ${key === "allow" ? `[${value}]` : value}"` : `--${key} ${value}`;
  const lines = [`NFS 4.2, 4.1 and 3 on port ${port} of ${config.host ?? "all addresses"}. Ctrl-C stops the gateway.`];
  config.shares.forEach((share, index) => {
    const isLocal = config.host === "127.0.0.1" || share.allow.every((network) => ownMachine.includes(network));
    const remedy = share.allow.every((network) => ownMachine.includes(network))
      ? setting("allow", "NETWORK")
      : setting("listen", String(port));
    const { sec = "sys" } = share;
    const address =
      config.host === null || ["0.0.0.0", "::"].includes(config.host) ? (isLocal ? "127.0.0.1" : addressFor(share)) : config.host;
    // A client finds the principal of the gateway by its name.
    const host = sec === "sys" ? address : hostname();
    const words = [...(sec === "sys" ? [] : [`sec=${sec}`]), ...(port === nfsPort ? [] : [`port=${port}`])];
    const warning = sec === "sys" ? `; ALSO WITHOUT KERBEROS, to change that use ${setting("sec", "krb5p")}` : "";
    lines.push(
      "",
      `${shownText(share.name)}${share.isReadOnly ? " (read-only)" : ""}`,
      `  shows    ${sourceText(share, config)}`,
      `  clients  ${isLocal ? `only this machine; for others use ${remedy}` : share.allow.join(", ")}`,
      `  users    ${usersText(share, gateway.shares[index] as ServedShare, setting("squash", "none"))}`,
      ...(config.kerberos ? [`  sec      ${securityFlavors.slice(securityFlavors.indexOf(sec)).join(", ")}${warning}`] : []),
      `  mount    sudo mount -t nfs ${words.length === 0 ? "" : `-o ${words.join(",")} `}${shellWord(`${host.includes(":") ? `[${host}]` : host}:${share.name}`)} /mnt`,
    );
  });
  if (config.kerberos)
    lines.push("", `With Kerberos, clients must name the HOST of a key nfs/HOST. See: klist -k ${shellWord(config.kerberos.keytab)}`);
  for (const principal of Object.keys(config.kerberos?.users ?? {}).filter(hasSmallRealm))
    lines.push(`${shownText(principal)} may fit nobody: ${smallRealmNote}`);
  const lacks = (program: string): boolean => gateway.unannounced?.includes(program) ?? true;
  const options = [...(lacks("nfs3") || lacks("mount") ? [`port=${port}`, `mountport=${port}`] : []), ...(lacks("nlm") ? ["nolock"] : [])];
  if (options.length > 0)
    lines.push("", `Port 111 does not list all services of this gateway. NFS 3 needs: -o vers=3,tcp,${options.join(",")}`);
  else if (lacks("nsm"))
    lines.push("", "rpc.statd runs here. Locks of an NFS 3 client that crashes stay until: cfs gateway nfs disconnect");
  const { pnfs = null, service = null } = config.peers ?? {};
  if (pnfs !== null) lines.push("", "pNFS is on. To see the gateways that share the reads: cfs gateway nfs status");
  if (service !== null) lines.push("", `This gateway has the service ${service} now. Clients must mount an address that moves with it.`);
  if (gateway.graceSeconds > 0)
    lines.push("", `New locks and opens may wait up to ${gateway.graceSeconds} s, until clients have taken their earlier ones again.`);
  return lines;
}

function usersText(share: ShareConfig, { squash, anonymousUid, rootMay }: ServedShare, remedy: string): string {
  if ((share.sec ?? "sys") !== "sys" && squash !== "all") {
    const root = squash === "root" ? `; root acts as user ${anonymousUid}, to change that use ${remedy}` : "";
    return `a principal acts as its user on this machine, or else as nobody${root}`;
  }
  if (squash === "none") return "all users keep their ids, also root";
  const who = squash === "all" ? `all users act as user ${anonymousUid}` : `root of a client acts as user ${anonymousUid}`;
  const limit = rootMay === "nothing" ? ", who CANNOT READ here" : rootMay === "read" && !share.isReadOnly ? ", who CANNOT WRITE here" : "";
  if (squash !== share.squash) return `${who}${limit}, because the gateway does not run as root`;
  return limit === "" ? who : `${who}${limit}; to change that use ${remedy}`;
}

/** An address of this machine that the clients of the share probably reach. */
function addressFor({ allow }: ShareConfig): string {
  const own = Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .filter(({ family, internal }) => family === "IPv4" && !internal);
  const near = own.find(({ address, cidr }) =>
    allow.some((network) => {
      const [base = "", bits = "32"] = network.split("/");
      const subnet = new BlockList();
      subnet.addSubnet(address, Math.min(Number(bits), Number(cidr?.split("/")[1] ?? 32)));
      return isIPv4(base) && subnet.check(base);
    }),
  );
  return (near ?? own[0])?.address ?? hostname();
}
