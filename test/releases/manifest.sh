#!/bin/bash
# manifest.sh DIR: prints what an upgrade must keep of each entry. Run it as root.
set -euo pipefail
export LC_ALL=C
cd "$1"
all() { find . -mindepth 1 "$@" -print0 | sort -z; }
all | QUOTING_STYLE=escape xargs -0 stat -c '%N %A %u:%g links=%h device=%t:%T %.9Y'
all -type f | xargs -0 sha256sum | cat -v
all | xargs -0 getfattr -h -d -m - -e hex | cat -v
