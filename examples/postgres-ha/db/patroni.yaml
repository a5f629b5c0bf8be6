# compose.yaml and start.sh add the member's name, its address and the passwords.
scope: postgres # the leader lock is service/SCOPE/leader

consul:
  host: consul:8500
  consistency: consistent

restapi:
  listen: 0.0.0.0:8008
  allowlist: [127.0.0.1] # only the replicas may request a switchover or a restart
  allowlist_include_members: true

# Applies once, when the database is created. Change dcs later with `patronictl edit-config`.
bootstrap:
  dcs:
    # Patroni requires loop_wait + 2 * retry_timeout <= ttl. The primary tolerates an outage of the
    # key-value store of up to retry_timeout, which covers the election of a gitswarm leader.
    ttl: 20
    loop_wait: 1 # after a promotion, it takes two loops until a standby follows and commits return
    retry_timeout: 9
    primary_start_timeout: 0 # after a crash, fail over instead of waiting for crash recovery
    synchronous_mode: true
    synchronous_mode_strict: true # without a standby, commits wait
    postgresql:
      use_pg_rewind: true
      parameters:
        wal_keep_size: 512MB # how far a standby can fall behind while its node is down
  initdb: [data-checksums, encoding: UTF8]
  post_bootstrap: sh /etc/patroni/create-database.sh

postgresql:
  listen: 0.0.0.0:5432
  data_dir: /var/lib/postgresql/data
  pgpass: /tmp/pgpass
  use_unix_socket: true
  basebackup: {checkpoint: fast}
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  pg_hba:
    - local all postgres peer
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
  parameters:
    unix_socket_directories: /var/run/postgresql
    # Notice a lost peer, and connect to a new primary, sooner than by default.
    wal_sender_timeout: 10s
    wal_receiver_timeout: 10s
    wal_retrieve_retry_interval: 500ms
