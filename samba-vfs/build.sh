#!/bin/bash
# Builds cfs-samba-vfs.so and its Debian package for the smbd of this machine.
# It needs no run of Samba's configure, because `smbd -b` lists what that run has found.
# SPDX-License-Identifier: GPL-3.0-or-later
set -euo pipefail
umask 022
PATH=$PATH:/usr/sbin
fail() { echo "$1" >&2; exit 2; }

[ $# = 2 ] || fail "usage: $0 SAMBA_SOURCE OUTPUT_DIRECTORY"
[ -f "$1/source3/include/vfs.h" ] || fail "$1 is not the source of Samba; get it with: apt-get source samba"
own=$(dirname "$(realpath "$0")") source=$(realpath "$1") output=$(realpath -m "$2")
smbd=$(command -v smbd) || fail "smbd is missing; run: apt-get install samba"
version=$(dpkg-query -W -f '${Version}' samba)
head -1 "$source/debian/changelog" | grep -qF "(${version%+b[0-9]*})" ||
  fail "$1 is not the source of the installed Samba; get it with: apt-get source samba=$version"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$output" "$work"/{librpc/gen_ndr,lib/param,source3/param,libcli/util}
cd "$work"
ln -s ../librpc source3/librpc

# The list lacks the values. Those that the headers need are the same on each Linux.
{
  smbd -b | sed -nE 's/^   ((HAVE|WITH|USE|STDC|TIME_WITH|CONFIG_H|LINUX|BOOL|SAMBA_UTIL|UNIXSOCKET)\w*)$/#define \1 1/p' |
    grep -vE 'HAVE_(KRB5|LDAP|BSD_|SYS_CAPABILITY|VALGRIND|RPC|ATTR_|ACL_LIBACL|SETPROCTITLE|STRLC|GETPEEREID|GETPROGNAME)'
  printf '#define %s\n' '_GNU_SOURCE 1' '_SAMBA_BUILD_ 4' '_FILE_OFFSET_BITS 64' '__STDC_WANT_LIB_EXT1__ 1' \
    'SIZEOF_DEV_T 8' 'SIZEOF_INO_T 8' 'SIZEOF_OFF_T 8' 'SIZEOF_TIME_T 8' 'uint_t unsigned int' \
    'offset_t loff_t' 'LIBREPLACE_NETWORK_CHECKS 1'
} >config.h
cp /usr/include/samba-4.0/gen_ndr/*.h librpc/gen_ndr/
for idl in "$source"/source3/librpc/idl/{smbXsrv,open_files}.idl \
  "$source"/librpc/idl/{smb_acl,file_id,notify,smb2_lease_struct,idmap,messaging}.idl; do
  perl "$source/pidl/pidl" --quiet --header --outputdir librpc/gen_ndr --includedir "$source/librpc/idl" -- "$idl"
done
{
  echo '<section>'
  find "$source/docs-xml/smbdotconf" -mindepth 2 -name '*.xml' | LC_ALL=C sort | xargs -d '\n' sed -E 's/&pathconfig\.\w+;//g'
  echo '</section>'
} >parameters.xml
parameters() { python3 "$source/script/generate_param.py" --file parameters.xml --mode "$1" --scope "$2" --output "$3"; }
parameters S3PROTO GLOBAL source3/param/param_proto.h
parameters PARAMDEFS GLOBAL lib/param/param_global.h
parameters PARAMDEFS LOCAL lib/param/param_local.h
cp /usr/include/samba-4.0/core/*_gen.h libcli/util/

includes=()
for folder in "$work"{,/source3,/libcli/util} "$source"{/source3/include,/source3,/source3/lib,,/lib,/lib/replace,/lib/talloc,/lib/tevent,/lib/tdb/include} /usr/include/samba-4.0; do
  includes+=(-isystem "$folder")
done
cc -shared -fPIC -O2 -s -Wall -Werror -fstack-protector-strong -Wl,-z,relro,-z,now "${includes[@]}" \
  -DSMBD_SHA256="\"$(sha256sum <"$smbd" | cut -d' ' -f1)\"" -o "$output/cfs-samba-vfs.so" "$own/cfs-samba-vfs.c"

# It depends on no exact version, which would hold back the security updates of Samba.
install -Dm644 -t "package$(smbd -b | sed -n 's/^ *MODULESDIR: //p')/vfs" "$output/cfs-samba-vfs.so"
install -Dm644 -t package/usr/share/doc/cfs-samba-vfs "$own"/{README.md,cfs-samba-vfs.c,build.sh}
install -m644 "$own/COPYING" package/usr/share/doc/cfs-samba-vfs/copyright
mkdir package/DEBIAN
cat >package/DEBIAN/control <<END
Package: cfs-samba-vfs
Version: ${version#*:}
Architecture: $(dpkg --print-architecture)
Maintainer: ${CFS_MAINTAINER:-The cfs authors <cfs@example.org>}
Depends: samba
Enhances: cfs
Section: otherosfs
Priority: optional
Description: Samba module for the SMB gateway of cfs
 It reports the changes of other mounts, and turns share modes into locks of the cluster.
END
dpkg-deb --root-owner-group --build package "$output"
