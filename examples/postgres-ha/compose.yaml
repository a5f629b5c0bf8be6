# PostgreSQL on three nodes, with automatic failover by Patroni, and an application that uses it.
services:
  db:
    build: image
    command: sh /etc/patroni/start.sh
    environment:
      PATRONI_NAME: "db{{.Task.Slot}}"
      PATRONICTL_CONFIG_FILE: /etc/patroni/patroni.yaml
    secrets: [superuser_password, replication_password, app_password]
    volumes:
      - data:/var/lib/postgresql # each node has its own
      - ./db:/etc/patroni:ro
    shm_size: 256m
    stop_grace_period: 2m
    healthcheck:
      test: [CMD, sh, /etc/patroni/health.sh]
      start_period: 24h # a new standby first copies the whole database
      start_interval: 2s
      interval: 10s
      retries: 6
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}
      update_config: {monitor: 10s} # time for Patroni to choose a synchronous standby
      rollback_config: {monitor: 10s}
    x-gitswarm:
      kv: true
      leader_lock: service/postgres/leader
      progress_deadline: 1h
      backup:
        command: sh /etc/patroni/primary.sh pg_dump --format=custom app # a standby could be behind
        schedule: "15 3 * * *"
        keep: {daily: 7, weekly: 4}

  web:
    build: image
    command: python3 /app/app.py
    init: true
    ports: ["8080:8000"]
    environment: # libpq tries each replica, and stays with the one that accepts writes
      PGHOST: db.1,db.2,db.3
      PGTARGETSESSIONATTRS: read-write
      PGCONNECT_TIMEOUT: "2"
      PGDATABASE: app
      PGUSER: app
    secrets: [app_password]
    volumes: ["./web:/app:ro"]
    healthcheck: # does not use the database, so that a failover restarts nothing
      test: [CMD, curl, -fsS, "http://127.0.0.1:8000/health"]
      start_period: 1m
      start_interval: 1s
    deploy:
      replicas: 2
      update_config: {order: start-first}

volumes:
  data:

secrets:
  superuser_password: {external: true, name: postgres_superuser_password}
  replication_password: {external: true, name: postgres_replication_password}
  app_password: {external: true, name: postgres_app_password}
