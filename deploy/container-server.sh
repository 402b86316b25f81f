#!/bin/sh
# Runs one server of compose.yaml: container-server ADDRESS DRIVE
#
# CFS_SERVER lists all servers. They share their home directory, so each can make a token for itself.
set -eu
address=$1
set -- --data "$2" --listen "$address" --advertise "$address"
[ -e "$2/identity.json" ] && exec cfs server start "$@"
# A first server that has lost its drive must join, and not make a second cluster.
if [ "$address" = "${CFS_SERVER%%,*}" ] && ! ls "$HOME"/.cfs/*/authority.secret >/dev/null 2>&1; then
  exec cfs server init "$@"
fi
until reply=$(cfs admin token create --node --json); do
  echo "waiting for the cluster: $reply" >&2
  sleep 2
done
exec cfs server join --token - "$@" <<END
$(echo "$reply" | sed -n 's/^  "token": "\([^"]*\)".*/\1/p')
END
