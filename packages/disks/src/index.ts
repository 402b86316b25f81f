/** The disks of a machine, for servers, pools and commands. It loads no native code. */
export { collectHealth, findSmartctl, noteCollectorOff } from "./collector.ts";
export { decodeNodeDisks, encodeNodeDisks, withoutFigures } from "./disk-records.ts";
export { DiskWatch, mountOfDrive } from "./disk-watch.ts";
export type { DiskWatchParts, DrivePlace } from "./disk-watch.ts";
export { keptMs } from "./last-known.ts";
export { readReadings, withReading } from "./readings.ts";
export { serveLightRequests, switchLight } from "./slot-lights.ts";
export { disksOf, disksRoot, hasSmart, leavesOf, mountOf, textOf } from "./sysfs.ts";
