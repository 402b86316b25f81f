# Three servers on one machine, to try cfs. docs/operating/packages.md has the steps.
name: cfs

x-server: &server
  image: localhost/cfs
  entrypoint: container-server
  environment:
    CFS_SERVER: 172.29.94.11:9400,172.29.94.12:9400,172.29.94.13:9400
  init: true
  restart: unless-stopped
  # The usual profile refuses io_uring, and the servers would use slower threads.
  security_opt: ["seccomp=helm/cfs/files/seccomp.json"]
  stop_grace_period: 60s
  ulimits: { nofile: 65536, core: 0 }

services:
  n1:
    <<: *server
    command: ["172.29.94.11:9400", /srv/cfs]
    networks: { cluster: { ipv4_address: 172.29.94.11 } }
    volumes: ["keys:/var/lib/cfs", "n1:/srv/cfs"]
  n2:
    <<: *server
    depends_on: [n1]
    command: ["172.29.94.12:9400", /srv/cfs]
    networks: { cluster: { ipv4_address: 172.29.94.12 } }
    volumes: ["keys:/var/lib/cfs", "n2:/srv/cfs"]
  n3:
    <<: *server
    depends_on: [n1]
    command: ["172.29.94.13:9400", /srv/cfs]
    networks: { cluster: { ipv4_address: 172.29.94.13 } }
    volumes: ["keys:/var/lib/cfs", "n3:/srv/cfs"]

# Mounts talk to each server, so the servers need addresses that the host reaches.
networks:
  cluster:
    ipam: { config: [{ subnet: 172.29.94.0/24 }] }

volumes: { keys: {}, n1: {}, n2: {}, n3: {} }
