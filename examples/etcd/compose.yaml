# An etcd cluster of three members. Clients connect to etcd:2379.
services:
  etcd:
    image: quay.io/coreos/etcd:v3.5.21
    hostname: "etcd-{{.Task.Slot}}" # also its DNS name
    command: [etcd]
    environment:
      ETCD_NAME: "etcd-{{.Task.Slot}}"
      ETCD_DATA_DIR: /data
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_ADVERTISE_CLIENT_URLS: "http://etcd-{{.Task.Slot}}:2379"
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://etcd-{{.Task.Slot}}:2380"
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
      ETCD_HEARTBEAT_INTERVAL: "250" # milliseconds; the defaults assume a fast disk
      ETCD_ELECTION_TIMEOUT: "2500"
    volumes: ["data:/data"]
    healthcheck: # passes once this member has joined and caught up
      test: [CMD, etcdctl, endpoint, health]
      start_period: 10m
      start_interval: 2s
      interval: 10s
      retries: 6
    deploy: {replicas: 3}
    x-gitswarm: {quorum: true}

volumes:
  data: {name: "data-{{.Task.Slot}}"}
