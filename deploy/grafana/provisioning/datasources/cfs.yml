# Only for a Grafana that does not know your Prometheus yet. The dashboards work with any.
apiVersion: 1
datasources:
  - name: Prometheus for cfs
    uid: cfs-prometheus
    type: prometheus
    access: proxy
    url: http://127.0.0.1:9090
    jsonData:
      timeInterval: 15s
