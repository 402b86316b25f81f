/** Who is connected to a gateway, as smbstatus(1) reports it. */
import { signalProcess } from "./daemon.ts";
import type { Samba } from "./samba.ts";

/** One login. A machine can have several. */
export interface SmbClient {
  readonly address: string;
  readonly user: string;
  readonly dialect: string;
  readonly isEncrypted: boolean;
  /** Of its connection. */
  readonly openFiles: number;
  /** The smbd process of its connection. */
  readonly pid: number;
}

interface OfProcess {
  readonly server_id: { readonly pid: string };
}

interface Session extends OfProcess {
  /** Such as ipv4:10.0.0.7:50112. */
  readonly hostname: string;
  readonly username: string;
  readonly session_dialect: string;
  readonly encryption: { readonly degree: string };
}

interface Status {
  readonly sessions?: Readonly<Record<string, Session>>;
  readonly open_files?: Readonly<Record<string, { readonly opens: Readonly<Record<string, OfProcess>> }>>;
}

export async function listClients(samba: Samba): Promise<readonly SmbClient[]> {
  const { sessions = {}, open_files: files = {} } = JSON.parse(await samba.run("smbstatus", ["--json"])) as Status;
  const opens = Object.values(files).flatMap((file) => Object.values(file.opens));
  const opensByPid = Map.groupBy(opens, (open) => open.server_id.pid);
  return Object.values(sessions).map((session) => ({
    address: session.hostname.replaceAll(/^ipv\d:|:\d+$/g, ""),
    user: session.username,
    dialect: session.session_dialect,
    isEncrypted: session.encryption.degree !== "none",
    openFiles: opensByPid.get(session.server_id.pid)?.length ?? 0,
    pid: Number(session.server_id.pid),
  }));
}

/** Ends the connections of an address or a user, which frees their files and locks. */
export async function disconnectClient(samba: Samba, who: string): Promise<readonly SmbClient[]> {
  const clients = (await listClients(samba)).filter(({ address, user }) => address === who || user === who);
  for (const { pid } of clients) signalProcess(pid, "SIGTERM");
  return clients;
}
