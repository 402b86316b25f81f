apiVersion: v2
name: cfs
description: The servers of the distributed file system cfs, with its CSI driver and gateways
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.29.0-0"
dependencies:
  # charts/cfs-csi is a link to the chart beside this one. Its values are below `driver`.
  - { name: cfs-csi, alias: driver, version: 0.6.0 }
