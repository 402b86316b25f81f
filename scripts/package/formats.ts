/** Wraps the tree as an archive, an npm package, a Debian package or an RPM package. */
import { mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { amd64 } from "./architectures.ts";
import type { Architecture } from "./architectures.ts";
import { libraryExports } from "./node-library.ts";
import { glibcVersion } from "./symbols.ts";
import { put, tarFlags, textOf, tool } from "./tools.ts";
import type { Release } from "./tools.ts";
import { gzipped } from "./tree.ts";

export interface Order extends Release {
  readonly architecture: Architecture;
  readonly tree: string;
  /** An empty folder on the file system of the tree. The package is left there. */
  readonly work: string;
  /** Compresses little. */
  readonly isFast: boolean;
}

const maintainer = process.env["CFS_MAINTAINER"] ?? "The cfs authors <cfs@example.org>";
const needrestartPath = "/etc/needrestart/conf.d/cfs.conf";
const summary = "POSIX file system from drives and machines";
const explanation = [
  "cfs stores files on the drives of one machine or of many, with erasure coding",
  "and checksums. The same program mounts them, and serves NFS, S3, block volumes and",
  "pools of disks.",
];

/** The files are hard links, so they must never be changed in place. */
export function linkTree({ tree, work }: Order, path: string): string {
  mkdirSync(join(work, path), { recursive: true });
  tool("cp", ["-al", `${tree}/.`, join(work, path)]);
  return join(work, path);
}

function tar({ work, date, isFast }: Order, folder: string, name: string): string {
  tool("tar", [...tarFlags(date), "-I", `gzip -n -${isFast ? 1 : 6}`, "-cf", name, folder], { cwd: work });
  return name;
}

function archive(order: Order): string {
  const name = `cfs-${order.version}-linux-${order.architecture.machine}`;
  linkTree(order, name);
  return tar(order, name, `${name}.tar.gz`);
}

/** It has no scripts and no dependencies, so it installs without a network. */
function npm(order: Order): string {
  const { version, description } = order;
  const folder = linkTree(order, "package");
  // npm makes its own link to the launcher.
  tool("rm", ["-r", join(folder, "bin")]);
  tool(process.execPath, [join(import.meta.dirname, "node-library.ts"), folder, order.architecture.name, version]);
  const needs = { os: ["linux"], cpu: [order.architecture.cpu], libc: ["glibc"], engines: { node: ">=20" } };
  const manifest = {
    name: "cfs",
    version,
    description,
    license: "MIT",
    private: true,
    bin: { cfs: "lib/cfs/cfs" },
    exports: libraryExports,
    ...needs,
  };
  put(join(folder, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  return tar(order, "package", `cfs-${version}${order.architecture === amd64 ? "" : `-${order.architecture.cpu}`}.tgz`);
}

function deb(order: Order): string {
  const { version, architecture, date, work, isFast } = order;
  const usr = linkTree(order, "root/usr");
  const top = join(work, "root");
  mkdirSync(join(top, "etc/cfs"), { recursive: true });
  renameSync(join(usr, "share/zsh/site-functions"), join(usr, "share/zsh/vendor-completions"));
  const signature = ` -- ${maintainer}  ${date.toUTCString().replace("GMT", "+0000")}`;
  put(join(usr, "share/doc/cfs/changelog.gz"), gzipped(`cfs (${version}) stable; urgency=medium\n\n  * See NEWS.gz.\n\n${signature}\n`));
  put(join(usr, "share/doc/cfs/copyright"), `${textOf("LICENSE")}\nlicences.txt has the licences of the programs that come with cfs.\n`);
  put(join(usr, "share/lintian/overrides/cfs"), textOf("deploy/package/lintian-overrides"));
  put(join(top, needrestartPath), textOf("deploy/needrestart.conf"));
  put(join(top, "DEBIAN/conffiles"), `${needrestartPath}\n`);
  const fields = {
    Package: "cfs",
    Version: version,
    Architecture: architecture.name,
    Maintainer: maintainer,
    "Installed-Size": Number.parseInt(tool("du", ["-sk", "--apparent-size", usr])),
    Depends: `libc6 (>= ${glibcVersion}), fuse3, passwd`,
    Suggests: "libfabric1, libgssapi-krb5-2, rsync, smartmontools",
    Section: "otherosfs",
    Priority: "optional",
    Description: [summary, ...explanation].join("\n "),
  };
  const control = Object.entries(fields).map(([name, value]) => `${name}: ${value}\n`);
  put(join(top, "DEBIAN/control"), control.join(""));
  put(join(top, "DEBIAN/md5sums"), tool("sh", ["-c", "find usr -type f | sort | xargs -d '\\n' md5sum"], { cwd: top }));
  const script = (action: string, name: string): string =>
    `#!/bin/sh\nset -e\n[ "$1" = ${action} ] || exit 0\n${textOf(`deploy/package/${name}.sh`)}`;
  put(join(top, "DEBIAN/postinst"), script("configure", "installed"), 0o755);
  put(join(top, "DEBIAN/prerm"), script("remove", "removing"), 0o755);
  const name = `cfs_${version}_${architecture.name}.deb`;
  tool("dpkg-deb", ["--root-owner-group", ...(isFast ? ["-Zgzip", "-z1"] : ["-Zxz"]), "--build", top, join(work, name)]);
  return name;
}

function rpm({ version, architecture: { machine }, work, tree, isFast }: Order): string {
  const name = `cfs-${version}-1.${machine}.rpm`;
  const spec = `Name: cfs
Version: ${version}
Release: 1
Summary: ${summary}
License: MIT
Packager: ${maintainer}
# The bundled libraries are for cfs alone.
AutoReqProv: no
# util-linux has wipefs. Each Debian has it anyway.
Requires: glibc >= ${glibcVersion}, fuse3, util-linux
Requires(post): shadow-utils
Suggests: libfabric, krb5-libs, rsync, smartmontools
%description
${explanation.join("\n")}
%install
mkdir -p %{buildroot}/etc/cfs
cp -al "${tree}" %{buildroot}/usr
%post
${textOf("deploy/package/installed.sh")}
%preun
[ "$1" = 0 ] || exit 0
${textOf("deploy/package/removing.sh")}
%files
%dir /etc/cfs
/usr/bin/cfs
/usr/sbin/mount.fuse.cfs
/usr/sbin/umount.fuse.cfs
/usr/sbin/mount.fuseblk.cfs
/usr/sbin/umount.fuseblk.cfs
/usr/lib/cfs
/usr/lib/systemd/system/*
/usr/share/cfs
/usr/share/doc/cfs
/usr/share/man/man1/*
/usr/share/bash-completion/completions/cfs
/usr/share/zsh/site-functions/_cfs
/usr/share/fish/vendor_completions.d/cfs.fish
`;
  put(join(work, "cfs.spec"), spec);
  const macros = [`_topdir ${work}`, `_rpmdir ${work}`, `_rpmfilename ${name}`, `_binary_payload ${isFast ? "w0.ufdio" : "w12.zstdio"}`];
  // The files are ready: nothing may strip them again, or link them into /usr/lib/.build-id.
  macros.push("__os_install_post %{nil}", "debug_package %{nil}", "_build_id_links none", "_buildhost localhost");
  tool("rpmbuild", [
    "-bb",
    "--quiet",
    "--target",
    `${machine}-linux`,
    ...macros.flatMap((macro) => ["--define", macro]),
    join(work, "cfs.spec"),
  ]);
  return name;
}

/** Each returns the name of the file that it has made. */
export const formats: Readonly<Record<string, (order: Order) => string>> = { archive, npm, deb, rpm };
