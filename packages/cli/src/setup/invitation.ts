/** The commands for the next host and the next client, each with a new token. */
import { CfsError, formatDuration } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import { formatToken, lifetimes, makeVoucher, parseToken } from "@cfs/trust";
import { withAdmin } from "../admin/admin-client.ts";
import { certificateHome } from "../admin/certificate-home.ts";
import { driveWords } from "../input/drive-key-flags.ts";
import type { Ui } from "../output/output.ts";
import { localAddress } from "./config-files.ts";

export interface Invitation {
  /** With a voucher: the server that joins also gets the secret of the authority. */
  readonly nodeToken: string;
  /** With the grant `root`. */
  readonly clientToken: string;
}

type OwnServer = Pick<ServerOptions, "listen" | "authoritySecret" | "data" | "devices" | "driveKey">;

export function lacksSecret(): CfsError {
  return new CfsError("NOT_FOUND", "this server lacks the secret of the authority, so it cannot let machines in", {
    details: { next: "use the first server, or copy .cfs/CLUSTER/authority.secret from its /var/lib/cfs and restart this one" },
  });
}

export async function invite(
  { listen, authoritySecret: file }: OwnServer,
  ui: Ui,
  ttlSeconds: number = lifetimes.token,
): Promise<Invitation> {
  const server = localAddress(listen);
  const { readSecrets } = await import("@cfs/server");
  return withAdmin(server, ui, async (admin) => {
    const { clusterId } = await admin.status();
    const secret = (await readSecrets({ home: await certificateHome(server, "admin"), clusterId, file })).at(-1);
    if (secret === undefined) throw lacksSecret();
    const node = await admin.tokenCreate({ role: "ROLE_NODE", grants: [], ttlSeconds });
    const client = await admin.tokenCreate({ role: "ROLE_CLIENT", grants: ["root"], ttlSeconds });
    const token = parseToken(node.token);
    const voucher = makeVoucher(secret, token.secret, node.record?.until ?? 0);
    return { nodeToken: formatToken({ ...token, voucher }), clientToken: client.token };
  });
}

/** The drives of a host, in the order in which its servers got them. */
export function drivesInTurn(servers: readonly Pick<OwnServer, "data">[]): string[] {
  const turns = servers.flatMap(({ data }) => [...data.entries()]);
  return turns.toSorted(([one], [other]) => one - other).map(([, path]) => path);
}

/** The shell runs `echo` itself, so no list of processes shows the token. */
export function invitationLines(tokens: Invitation, own: OwnServer, ttlSeconds: number = lifetimes.token): string[] {
  // On the next host, the same name can be that of another disk.
  const devices = own.devices?.size ? " --device DEVICE".repeat(own.data.length) : "";
  return [
    "to add a server, run this as root on the next host, with its drives:",
    `  echo ${tokens.nodeToken} | cfs setup join --token - ${driveWords(own)}${devices}`,
    "to mount, run this as root on a client:",
    `  echo ${tokens.clientToken} | cfs setup mount --token - /mnt/cfs`,
    `each line works once, within ${formatDuration(ttlSeconds)}; for new ones: cfs setup token`,
  ];
}
