# A MariaDB Galera cluster of three members.
services:
  galera:
    image: mariadb:10.11
    hostname: "galera-{{.Task.Slot}}"
    command: [bash, /start.sh]
    user: mysql
    volumes:
      - data:/var/lib/mysql
      - ./start.sh:/start.sh:ro
      - ./my.cnf:/etc/mysql/my.cnf:ro
    stop_grace_period: 1m
    healthcheck: # a joining member is unhealthy until a donor has connected to it by name
      test: [CMD-SHELL, "mariadb -u root -Ne \"SHOW STATUS LIKE 'wsrep_local_state_comment'\" | grep -E 'Synced|Donor'"]
      start_period: 10m
      start_interval: 4s
      interval: 10s
      retries: 6
    deploy: {replicas: 3}
    x-gitswarm: {quorum: true}

volumes:
  data: {name: "data-{{.Task.Slot}}"}
