/** What works on the disks of a machine without a server. It loads no native code. */
export { collectHealth, findSmartctl } from "./collector.ts";
export { readReadings, withReading } from "./readings.ts";
export { serveLightRequests } from "./slot-lights.ts";
export { disksOf, disksRoot, hasSmart, mountOf } from "./sysfs.ts";
