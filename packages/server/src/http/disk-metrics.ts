/** The metrics of disks. Each server has its own, so that no scrape grows with the cluster. */
import type { Disk, NodeDisks } from "@cfs/api";
import { errorCounts, isFailing } from "@cfs/api/disk-texts";
import type { MetricSet } from "@cfs/metrics";

type Labels = Record<string, string | number>;

export function addDiskMetrics(set: MetricSet, own: () => NodeDisks | undefined): void {
  const all = (): (readonly [Labels, Disk])[] => {
    const { node = 0, drives = [] } = own() ?? {};
    return drives
      .filter(({ leftMs }) => leftMs === 0)
      .flatMap(({ driveId: drive, disks }) =>
        disks.map((disk) => [{ node, drive, device: disk.device, model: disk.model, serial: disk.serial }, disk] as const),
      );
  };
  const gauge = (name: string, help: string, read: (disk: Disk) => number | boolean | null | undefined, divisor = 1): void => {
    set.gauge(name, help, () =>
      all().flatMap(([labels, disk]) => {
        const value = read(disk) ?? null;
        return value === null ? [] : [[labels, Number(value) / divisor] as const];
      }),
    );
  };
  gauge("cfs_disk_present", "1 while the kernel has the disk", ({ goneMs }) => goneMs === 0);
  gauge("cfs_disk_failing", "1 if the disk announces its failure", (disk) => disk.health && isFailing(disk));
  gauge("cfs_disk_hot", "1 if the disk warns of its temperature", ({ health }) => health?.isHot);
  gauge("cfs_disk_temperature_celsius", "Temperature of the disk", ({ health }) => health?.temperatureCelsius);
  gauge("cfs_disk_wear_ratio", "Used share of the rated endurance", ({ health }) => health?.wearPercent, 100);
  gauge("cfs_disk_read_timestamp_seconds", "When smartctl last read the health of the disk", ({ health }) => health?.measuredMs, 1000);
  set.gauge("cfs_disk_errors", "Errors and bad sectors that the disk has counted", () =>
    all().flatMap(([labels, { health }]) => errorCounts(health).map(([kind, count]) => [{ ...labels, kind }, count] as const)),
  );
}
