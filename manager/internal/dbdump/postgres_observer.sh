# shellcheck shell=sh # postgres.sh precedes this file

# list_relations SIZES: prints the tables and indexes of all databases, as one JSON object per line. An
# index or a partition names the table that it belongs to. Reading a size waits for exclusive locks.
list_relations() {
	connect
	export PGCLIENTENCODING=UTF8 PGOPTIONS="$PGOPTIONS -c lock_timeout=1min -c statement_timeout=0"
	each_database "NOT datistemplate AND has_database_privilege(oid, 'CONNECT')" sql -c "SELECT row_to_json(r) FROM (
		SELECT d.oid || '/' || c.oid AS id, d.oid || '/' || root::oid AS root, d.datname AS database, root::text AS name,
			(SELECT system_identifier FROM pg_control_system()) AS system,
			CASE WHEN i IS NULL THEN c.relfilenode::bigint END AS file,
			CASE WHEN $1 AND i IS NULL THEN pg_total_relation_size(c.oid) END AS size
		FROM pg_class c LEFT JOIN pg_index i ON indexrelid = c.oid JOIN pg_class t ON t.oid = coalesce(indrelid, c.oid)
			JOIN pg_database d ON datname = current_database(), coalesce(pg_partition_root(t.oid), t.oid::regclass) root
		WHERE t.oid >= 16384 AND t.relkind IN ('r', 'p', 'm') AND t.relpersistence <> 't') r"
}

# sample_locks runs the statements on standard input. Each "EXECUTE sample" prints the server's time in
# milliseconds, and the locks that block writes. Between them, the session holds no snapshot and no lock.
sample_locks() {
	connect
	sql --field-separator ' ' -c "PREPARE sample AS
		SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint, string_agg(database || '/' || relation || '=' || mode, ' ')
		FROM pg_locks WHERE granted AND locktype = 'relation' AND relation >= 16384
			AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
			AND NOT EXISTS (SELECT FROM pg_stat_activity a WHERE a.pid = pg_locks.pid AND backend_type = 'autovacuum worker')" --file -
}
