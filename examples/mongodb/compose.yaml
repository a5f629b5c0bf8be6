# A MongoDB replica set of three members.
# Clients connect to mongodb://mongo-1,mongo-2,mongo-3/?replicaSet=rs0
services:
  mongo:
    image: mongo:8
    hostname: "mongo-{{.Task.Slot}}"
    command: [mongod, --replSet, rs0, --bind_ip_all, --quiet]
    environment:
      # Disables the allocator's per-CPU caches, with which MongoDB 8 fails on Linux 6.19 and early 7.0.
      GLIBC_TUNABLES: glibc.pthread.rseq=1
    volumes:
      - data:/data/db
      - ./health.js:/health.js:ro
    tmpfs: [/data/configdb] # the image declares this volume, which only sharding uses
    stop_grace_period: 1m # mongod takes 15 seconds to hand over
    healthcheck:
      test: [CMD, mongosh, --quiet, /health.js]
      start_period: 1h # a new member first copies the whole database
      start_interval: 3s
      interval: 20s
    deploy: {replicas: 3}
    x-gitswarm: {quorum: true}

volumes:
  data: {name: "data-{{.Task.Slot}}"}
