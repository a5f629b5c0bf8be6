# shellcheck shell=sh disable=SC2154,SC2034 # postgres.sh precedes this file
# Copies a server to a later major version. Unlike a restore, this keeps all names and passwords as they are.

scope=$1 # schema or rows

check_upgrade() {
	connect
	data=$(sql -c 'SHOW data_directory') || exit
	expect_volume "$data"
	[ "$(sql -c 'SELECT pg_is_in_recovery()')" = f ] || fail "the server is a standby; upgrade its primary, and copy that again"
	prepared=$(sql -c 'SELECT gid FROM pg_prepared_xacts LIMIT 1') || exit
	[ -z "$prepared" ] || fail "transaction $prepared is prepared, and a dump cannot hold it; commit it or roll it back"
	expect_only_data "${GITSWARM_VOLUME_PATHS%%"$newline"*}"
	sql <<'SQL'
SELECT format('replication slot %I must be created again', slot_name) FROM pg_replication_slots WHERE NOT temporary AND slot_name !~ '^gitswarm';
SELECT format('subscription %I is disabled until you enable and refresh it', subname) FROM pg_subscription;
SELECT format('the tables of tablespace %I move to the default one', spcname) FROM pg_tablespace WHERE oid >= 16384;
SELECT format('role %I keeps its MD5 password, which is deprecated', rolname) FROM pg_authid WHERE rolpassword LIKE 'md5%';
SQL
}

# expect_only_data PATH: fails if it has files outside the data directory. The volume may be the home directory of the
# user postgres, so hidden ones are only named, unless they are a shell's or psql's history.
expect_only_data() {
	[ "${1%/}" != "$data" ] && [ "${1##*/}" != lost+found ] && [ ! -L "$1" ] || return 0
	[ ! -f "$1" ] || fail "the volume also holds $1, which the upgrade would not keep; move it to another volume"
	[ -d "$1" ] || return 0
	for entry in "${1%/}"/.[!.]*; do
		case $entry in *_history | */.lesshst | */.s.PGSQL.*) continue ;; esac
		[ ! -e "$entry" ] || printf '%s is not carried over\n' "$entry"
	done
	for entry in "${1%/}"/*; do expect_only_data "$entry"; done
}

# export_files archives the rules for clients, and what users have put into the data directory, such as certificates.
export_files() {
	connect
	cd "$(sql -c 'SHOW data_directory')" || exit
	set --
	for file in * .[!.]*; do
		[ -e "$file" ] || [ -L "$file" ] || continue
		case $file in
		pg_*) [ ! -d "$file" ] || continue ;; # the directories are those of the server and its extensions
		.s.PGSQL.*) continue ;;
		base | global | log | PG_VERSION | postgresql.conf | postgresql.auto.conf | postmaster.* | current_logfiles) continue ;;
		lost+found | core | core.* | backup_label* | backup_manifest | tablespace_map* | recovery.* | *.signal) continue ;;
		esac
		set -- "$@" "./$file"
	done
	[ $# -gt 0 ] || set -- -T /dev/null
	tar -cf - "$@"
}

import_files() { connect && cd "$(sql -c 'SHOW data_directory')" && tar -xpf - && cat >/dev/null; }

# export_settings prints the settings of the files in the data directory, as the rows of an SQL VALUES list.
export_settings() {
	connect
	sql <<'SQL'
SELECT DISTINCT ON (lower(name)) format(', (%L, %L)', lower(name), setting) FROM pg_file_settings
	WHERE strpos(sourcefile, current_setting('data_directory') || '/') = 1 AND name IS NOT NULL ORDER BY lower(name), seqno DESC;
SQL
}

# import_settings adds those that differ from what initdb and the init scripts have written. ALTER SYSTEM would
# quote a list, such as shared_preload_libraries, as one name. The old archive must not get the new server's log.
import_settings() {
	connect
	changed="FROM (VALUES (NULL, NULL) $(cat)) v (key, value)
		WHERE key IS NOT NULL AND value IS DISTINCT FROM (SELECT setting FROM pg_file_settings WHERE lower(name) = key ORDER BY seqno DESC LIMIT 1)"
	safe="(key ~ '[.]' OR key IN (SELECT lower(name) FROM pg_settings)) AND key !~ '^(archive_|recovery_target|data_directory|hba_file|ident_file)'"
	ask "SELECT format('%s = ''%s''', key, replace(replace(value, chr(92), repeat(chr(92), 2)), '''', '''''')) $changed AND $safe" \
		>>"$(sql -c 'SHOW data_directory')/postgresql.auto.conf" || exit
	ask "SELECT format('setting %s is not carried over', key) $changed AND NOT ($safe) ORDER BY 1"
}

export_data() {
	connect
	# pg_dumpall skips these without a warning, including a template that the application copies.
	closed=$(sql -c "SELECT quote_ident(datname) FROM pg_database WHERE NOT datallowconn AND datname <> 'template0' LIMIT 1") || exit
	[ -z "$closed" ] || fail "database $closed refuses connections, so it cannot be dumped; drop it, or run ALTER DATABASE $closed ALLOW_CONNECTIONS true"
	superuser=$(sql -c 'SELECT quote_ident(rolname) FROM pg_roles WHERE oid = 10') || exit
	pipe dump_scope make_roles_portable && each_database true complete_database && dump_common_settings || exit
	printf '%s\n' "\\echo '$end_of_dump'"
}

# From version 16 on, a grantor needs the admin option, which earlier ones did not check.
dump_scope() {
	if [ "$(sql -c 'SHOW server_version_num')" -ge 160000 ]; then dump_all; else pipe dump_all drop_grantors; fi
}

dump_all() {
	[ "$scope" = rows ] || set -- --schema-only
	pg_dumpall --no-password --clean --if-exists --no-tablespaces "$@"
}

drop_grantors() { LC_ALL=C sed '1,/^\\connect /s/^\(GRANT .*\) GRANTED BY .*;$/\1;/'; }

# Until version 14, everyone could create tables in the schema public. A dump omits that, because it was the default.
# It does not name the versions of extensions either, and TimescaleDB's catalog fits only its own. The image installs
# that extension in every database, so it counts only where it has tables.
complete_database() {
	sql <<'SQL'
SELECT format('\connect %I', current_database());
SELECT 'GRANT CREATE ON SCHEMA public TO PUBLIC;' FROM pg_namespace
	WHERE nspname = 'public' AND has_schema_privilege('public', oid, 'CREATE');
SELECT format($do$DO $$ DECLARE version text := (SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'); BEGIN
	IF version <> %1$L THEN
		RAISE 'database %% has TimescaleDB %1$s, but the new image has %%; run ALTER EXTENSION timescaledb UPDATE first, or choose an image with %1$s',
			current_database(), version;
	END IF; END $$;$do$, extversion) FROM pg_extension WHERE extname = 'timescaledb' AND EXISTS (SELECT FROM pg_inherits);
SQL
}

# import_data is restore without the adoption of names and passwords. The server is shut down cleanly before its
# data counts, so commits need not wait for the disk, nor for a synchronous standby.
import_data() {
	connect
	export PGOPTIONS="$PGOPTIONS $restore_options -c synchronous_commit=off"
	sql -c "CREATE DATABASE $scratch TEMPLATE template0" || exit
	PGDATABASE=$scratch password='' next_line=''
	expect_volume "$(sql -c 'SHOW data_directory')"
	superuser=$(sql -c 'SELECT quote_ident(current_user)') && clear_cluster || exit
	sql -c 'ALTER ROLE CURRENT_USER RESET ALL' -c 'ALTER ROLE ALL RESET ALL' \
		-c 'ALTER ROLE ALL SET default_transaction_read_only = on' -c 'ALTER ROLE ALL SET timescaledb.restoring = on' || exit
	output=$(PGOPTIONS="$PGOPTIONS -c timescaledb.restoring=on" && pipe adapt_preamble load) || exit
	expect_end "$output"
	PGDATABASE=postgres
	sql -c "DROP DATABASE $scratch$(force)" && inventory || exit
	end_restoring "$output" || exit
	each_database true finish_timescaledb || exit
	[ "$scope" != rows ] || each_database true sql -c ANALYZE
}

export_inventory() {
	connect
	export PGOPTIONS="$PGOPTIONS -c statement_timeout=0"
	inventory
}

inventory() {
	export PGCLIENTENCODING=UTF8
	sql --field-separator '	' <<'SQL' && each_database true list_contents
SELECT format('role %I', rolname), rolsuper, rolcanlogin, rolcreatedb, rolcreaterole, rolreplication, md5(coalesce(rolpassword, '')),
	(SELECT count(DISTINCT roleid) FROM pg_auth_members WHERE member = a.oid) FROM pg_authid a WHERE rolname !~ '^pg_';
SELECT format('database %I', datname), pg_get_userbyid(datdba), pg_encoding_to_char(encoding), datcollate, datctype FROM pg_database WHERE datallowconn;
SQL
}

# A load computes materialized views again, and an extension fills its own tables.
list_contents() {
	sql --field-separator '	' --set scope="$scope" <<'SQL'
SELECT format('extension %I of database %I', extname, current_database()) FROM pg_extension;
SELECT format('large objects of database %I', current_database()), count(*) FROM pg_largeobject_metadata HAVING :'scope' = 'rows';
SELECT format('SELECT %L, %s', format('%s %I.%I of database %I', kind, nspname, relname, current_database()),
		CASE :'scope' WHEN 'rows' THEN format('%s FROM ONLY %I.%I', facts, nspname, relname) ELSE '0' END)
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
		(VALUES ('r', 'table', 'count(*)'), ('S', 'sequence', 'last_value, is_called')) k (code, kind, facts)
	WHERE relkind::text = code AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e') \gexec
SQL
}
