/**
 * The Active Directory CORP.TEST on Samba's domain controller, and two machines that can join it.
 *
 * Invariant: each machine has its own /etc and /run, and no packet leaves their network.
 */
import { existsSync, globSync } from "node:fs";
import { newSite, whyNoMachines } from "../install/machines.ts";
import type { Machine } from "../install/machines.ts";
import { whyNoSamba } from "./site.ts";

export interface Domain {
  readonly dc: Machine;
  /** It has the server of cfs, a mount, and later the SMB gateway. */
  readonly files: Machine;
  /** It has a mount, and later the NFS gateway. */
  readonly desk: Machine;
}

/** Of all users. */
export const password = "Only för 100% tests";
export const startController = `systemd-run --collect --unit dc samba --foreground --no-process-group --debug-stdout --model=single &&
  until smbclient -N -L 127.0.0.1 && net ads info -S dc.corp.test; do sleep 0.5; done`;

export function whyNoDomain(): string | null {
  const paths = ["/usr/sbin/samba", "/usr/sbin/winbindd", "/usr/share/samba/setup/provision.ldif", "/usr/bin/kinit"];
  const isInstalled = paths.every((path) => existsSync(path)) && globSync("/lib/*/libnss_winbind.so.2").length > 0;
  const why = whyNoSamba() ?? whyNoMachines() ?? (isInstalled ? null : "it needs samba-ad-dc, samba-ad-provision and libnss-winbind");
  if (why !== null) console.warn(`Active Directory is not tested: ${why}`);
  return why;
}

/** ada is in staff, which is in project. The primary group of bob is sales. */
const people = `set -e
  samba-tool ou add OU=Servers
  samba-tool group add staff --gid-number 20001 --nis-domain corp
  samba-tool group add project --group-scope Domain --gid-number 20002 --nis-domain corp
  samba-tool group add sales
  samba-tool user add ada '${password}' --uid-number 10001 --gid-number 20001
  samba-tool user add bob '${password}'
  samba-tool user add root '${password}' --uid-number 0 --gid-number 0
  samba-tool user add eve '${password}' --uid-number 10002 --gid-number 0
  samba-tool group addmembers staff ada,eve
  samba-tool group addmembers project staff
  samba-tool group addmembers sales bob
  samba-tool user setprimarygroup bob sales`;

async function provision(dc: Machine): Promise<void> {
  await dc.must(`rm /etc/samba/smb.conf && samba-tool domain provision --realm CORP.TEST --domain CORP --use-rfc2307 \
    --host-ip ${dc.address} --adminpass '${password}' --option 'server services = s3fs rpc ldap cldap kdc winbindd dns' &&
    sed -i '/dns forwarder/d' /etc/samba/smb.conf && samba_spnupdate`);
  await dc.must(people);
  await dc.must(startController);
}

async function startCluster(files: Machine, desk: Machine): Promise<void> {
  await files.must("cfs setup init --data /srv/cfs/d1 && cfs setup mount /mnt/cfs && install -d -m 777 /mnt/cfs/team");
  const { token } = JSON.parse(await files.must("cfs admin token create --client --grant root --json")) as { token: string };
  await desk.must(`cfs setup mount /mnt/cfs --server ${files.address} --token ${token}`);
}

export async function startDomain(atEnd: (end: () => Promise<void>) => void): Promise<Domain> {
  const newMachine = await newSite(atEnd);
  const dc = await newMachine("dc", ["/var/lib/samba"]);
  const files = await newMachine("files", ["/srv/cfs/d1"]);
  const desk = await newMachine("desk");
  for (const machine of [dc, files, desk]) {
    await machine.must(String.raw`set -e; cd /etc; rm -rf resolv.conf hosts nsswitch.conf krb5.conf krb5.keytab sssd subuid subgid /var/lib/cfs-domain
      echo nameserver ${dc.address} >resolv.conf
      printf '127.0.0.1 localhost\n${machine.address} %s\n' $(hostname) >hosts
      printf 'passwd: files winbind\ngroup: files winbind\nhosts: files dns\n' >nsswitch.conf
      printf '[libdefaults]\ndefault_realm = CORP.TEST\nrdns = false\ndns_canonicalize_hostname = false\n' >krb5.conf
      # Otherwise smbclient waits a minute for DNS while the controller is away.
      printf 'dns_lookup_realm = false\ndns_lookup_kdc = false\n[realms]\nCORP.TEST = {\nkdc = ${dc.address}\n}\n' >>krb5.conf
      printf '[global]\nworkgroup = CORP\nrealm = CORP.TEST\n' >client.conf
      cp /opt/cfs/deploy/cfs-smb.service /opt/cfs/deploy/cfs-domain.service systemd/system`);
  }
  await Promise.all([provision(dc), startCluster(files, desk)]);
  return { dc, files, desk };
}
