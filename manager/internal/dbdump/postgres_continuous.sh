# shellcheck shell=sh disable=SC2154 # postgres.sh precedes this file

# run_logged_in SCRIPT: runs a script with PGDATA and the variables that let PostgreSQL's clients log in.
run_logged_in() {
	connect
	PGDATA=$data exec sh -c "$1"
}

# The names are those of internal/continuous/upload. A limit that the user has changed since then stays.
end_continuous() {
	connect
	sql --output /dev/null <<'SQL'
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name IN ('gitswarm-log', 'gitswarm-slot-guard', 'gitswarm-base');
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'gitswarm_backup';
SELECT 'ALTER SYSTEM RESET max_slot_wal_keep_size', 'ALTER SYSTEM RESET gitswarm.slot_limit', 'SELECT pg_reload_conf()'
	FROM pg_settings WHERE name = 'max_slot_wal_keep_size' AND setting = current_setting('gitswarm.slot_limit', true) \gexec
SQL
}
