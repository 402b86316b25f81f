/** NFS-Ganesha, the server that cfs is compared with. It needs the package nfs-ganesha-vfs. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Service, Site } from "./site.ts";

/** Shares /ganesha, with krb5p if it has a keytab. The site must have a network of its own. */
export function startGanesha(site: Site, keytab?: string): Promise<Service> {
  const [file, log] = [join(site.base, "ganesha.conf"), join(site.base, "ganesha.log")];
  writeFileSync(
    file,
    `NFS_CORE_PARAM { Protocols = 3, 4; Enable_RQUOTA = false; mount_path_pseudo = true; }
     NFSv4 { Graceless = true; RecoveryRoot = /run; Only_Numeric_Owners = true; }
     ${keytab === undefined ? "" : `NFS_KRB5 { KeytabPath = ${keytab}; CCacheDir = /run; } EXPORT_DEFAULTS { SecType = krb5p; }`}
     EXPORT { Export_Id = 1; Path = ${site.directory("ganesha")}; Pseudo = /ganesha;
              Access_Type = RW; Squash = none; FSAL { Name = VFS; } }`,
  );
  // A new mount namespace has copies of all mounts, and their `cfs umount` would wait for these.
  const script = `umount -alc -t fuse.cfs,fuse.cfs-pool,fuseblk.cfs,fuseblk.cfs-pool
    mount -t tmpfs run /run; mkdir /run/sm /run/sm.bak; rpcbind; rpc.statd --no-notify -P /run
    until grep -s "SERVER INITIALIZED" ${log}; do sleep 0.1; done &
    exec ganesha.nfsd -F -f ${file} -L ${log} -p /run/pid`;
  return site.service(["unshare", "--mount", "sh", "-c", script], 2049);
}
