apiVersion: v2
name: cfs-csi
description: The CSI driver of cfs, for a cluster of servers that runs elsewhere
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.29.0-0"
