/** The metrics of codes, classes and the mover, on the coordinator. */
import type { MetricSet } from "@cfs/metrics";
import { classSpaces, storedCodes } from "../admin/storage-report.ts";
import type { StoragePorts } from "../admin/storage-report.ts";

export function addStorageMetrics(set: MetricSet, engine: StoragePorts): void {
  const ofCodes = (field: "storedBytes" | "rawBytes") => () =>
    storedCodes(engine).map((one) => [{ code: one.code, class: one.driveClass }, one[field]] as const);
  const ofClasses = (field: "totalBytes" | "freeBytes" | "isSpilling") => () =>
    classSpaces(engine).map((one) => [{ class: one.name }, Number(one[field])] as const);
  set.gauge("cfs_code_stored_bytes", "File data of a code and a class, after compression", ofCodes("storedBytes"));
  set.gauge("cfs_code_raw_bytes", "The fragments of that data, with parity", ofCodes("rawBytes"));
  set.gauge("cfs_class_size_bytes", "Size of the drives of a class", ofClasses("totalBytes"));
  set.gauge("cfs_class_free_bytes", "Their free space, without the reserve", ofClasses("freeBytes"));
  set.gauge("cfs_class_spilling", "1 while a full class sends its data to others", ofClasses("isSpilling"));
  set.gauge("cfs_move_remaining_bytes", "File data that lacks its code or class", () => {
    const { mover } = engine.overview;
    return (["waiting", "due", "blocked"] as const).map((state) => [{ state }, mover[`${state}Bytes`]]);
  });
  set.counter("cfs_moved_bytes_total", "File data that has moved to its code and class", () => engine.overview.mover.movedBytes);
}
