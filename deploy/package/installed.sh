# Runs after an installation or an upgrade. It starts, restarts and enables nothing.
getent group cfs >/dev/null || groupadd --system cfs
getent passwd cfs >/dev/null ||
  useradd --system --gid cfs --home-dir /var/lib/cfs --no-create-home --shell /usr/sbin/nologin cfs
# It holds keys, so it does not belong to the package, and no removal touches it.
[ -d /var/lib/cfs ] || install -d -o cfs -g cfs -m 700 /var/lib/cfs
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
