/** What `cfs disks` and `cfs doctor` need, without the rest of a server. */
export {
  collectHealth,
  disksOf,
  disksRoot,
  findSmartctl,
  hasSmart,
  mountOf,
  readReadings,
  serveLightRequests,
  withReading,
} from "@cfs/drives/disks";
