# Loads the dashboards of cfs. The path is that of the Debian and RPM packages.
apiVersion: 1
providers:
  - name: cfs
    folder: cfs
    type: file
    options:
      path: /usr/share/cfs/grafana/dashboards
