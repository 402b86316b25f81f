packages:
  - packages/*
  - native
allowBuilds:
  protobufjs: false
