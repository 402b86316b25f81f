# Runs before a removal, never before an upgrade. The user, the configuration and all data stay.
if [ -d /run/systemd/system ]; then
  systemctl stop 'cfs-*.service' || true
fi
