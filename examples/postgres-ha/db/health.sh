#!/bin/sh
# A replica becomes healthy when it is the primary or has caught up with it, so a rolling update
# waits for that. From then on, only a hung Patroni fails the check: gitswarm restarts an unhealthy
# container, which must not happen during a failover, a rewind or an outage of the key-value store.
set -eu
patroni() { curl -fsS -o /dev/null "http://127.0.0.1:8008/$1"; }

if [ -e /tmp/caught-up ]; then
	patroni liveness
	exit
fi
if ! patroni primary 2>/dev/null; then
	streaming=$(psql -XAtc "SELECT 1 FROM pg_stat_wal_receiver
		WHERE status = 'streaming' AND latest_end_lsn - pg_last_wal_replay_lsn() < 1024 * 1024")
	if [ -z "$streaming" ] || ! patroni 'replica?lag=1MB'; then
		echo "the standby has not caught up with the primary"
		exit 1
	fi
fi
touch /tmp/caught-up
