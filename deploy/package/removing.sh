# Runs before a removal, never before an upgrade. The user, the configuration and all data stay.
if [ -d /run/systemd/system ]; then
  systemctl stop 'cfs-*.timer' 'cfs-*.path' 'cfs-*.service' 'cfs-*.target' || true
fi
# A link to a unit that is gone would fail each boot. `systemctl disable` takes no patterns.
find /etc/systemd/system -path '*.wants/cfs-*' -lname '*/lib/systemd/system/cfs-*' -delete 2>/dev/null || true
