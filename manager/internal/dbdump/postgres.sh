# shellcheck shell=sh disable=SC2154,SC2034 # common.sh precedes this file

read_settings() {
	PGUSER=$(setting POSTGRES_USER PGUSER) && password=$(setting POSTGRES_PASSWORD PGPASSWORD) && database=$(setting POSTGRES_DB) || exit
	data=${PGDATA:-/var/lib/postgresql/data} app_user='' app_password=''
	if [ -n "${BITNAMI_APP_NAME-}" ] || [ -z "$password" ]; then use_bitnami_settings; fi
	# The container's variables may name another server, such as the production database.
	unset PGHOST PGHOSTADDR PGSERVICE
	export PGUSER="${PGUSER:-postgres}" PGPASSWORD="$password" PGDATABASE=postgres
	export PGOPTIONS="${PGOPTIONS-} -c role=none" # a database's default role would replace the superuser
	admin=$PGUSER database_is_set=$database database=${database:-$PGUSER}
}

connect() {
	program pg_dumpall >/dev/null
	read_settings
	await ready
	# Without a password of its own, Bitnami's superuser usually cannot log in.
	[ -z "$app_user" ] || [ -n "$password" ] || sql -c 'SELECT 1' >/dev/null 2>&1 || use_app_user
}

# In Bitnami's image, the superuser is always postgres, and another name creates an ordinary user.
use_bitnami_settings() {
	named=$(setting BITNAMI_APP_NAME POSTGRESQL_USERNAME POSTGRESQL_PASSWORD POSTGRESQL_POSTGRES_PASSWORD) || exit
	[ -n "$named" ] || return 0
	app_user=$(setting POSTGRESQL_USERNAME POSTGRES_USERNAME POSTGRES_USER POSTGRESQL_USER) &&
		app_password=$(setting POSTGRESQL_PASSWORD POSTGRES_PASSWORD) &&
		password=$(setting POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD) &&
		database=$(setting POSTGRESQL_DATABASE POSTGRES_DATABASE POSTGRES_DB) &&
		data=$(setting POSTGRESQL_DATA_DIR POSTGRES_DATA_DIR PGDATA) || exit
	PGUSER=postgres data=${data:-${POSTGRESQL_VOLUME_DIR:-/bitnami/postgresql}/data}
	export PGPORT="${POSTGRESQL_PORT_NUMBER:-${PGPORT:-5432}}"
	[ "${app_user:-postgres}" != postgres ] || password=$app_password app_user=''
}

use_app_user() { PGUSER=$app_user PGPASSWORD=$app_password; }

is_app_user() { [ "$PGUSER" = "$app_user" ]; }

# Lines 4 to 6 of postmaster.pid are the port, the socket directory and the listen address. The
# entrypoint's temporary server has no listen address, and is never process 1.
ready() {
	lock=$data/postmaster.pid
	if [ -r "$lock" ]; then
		{ read -r pid && read -r _ && read -r _ && read -r port && read -r socket && read -r address; } <"$lock" || return
		[ -n "$address" ] || [ "$pid" = 1 ] || return
		export PGHOST="${socket:-127.0.0.1}" PGPORT="$port"
	else
		export PGHOST=127.0.0.1
	fi
	pg_isready -q
}

sql() { psql --no-psqlrc --no-password --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 "$@"; }

# each_database CONDITION COMMAND...: runs the command in the databases that match an SQL condition.
each_database() {
	names=$(sql -c "SELECT datname FROM pg_database WHERE datallowconn AND $1 ORDER BY 1") || return
	shift
	while IFS= read -r name <&6; do
		[ -z "$name" ] || (export PGDATABASE="$name" && "$@") || return
	done 6<<NAMES
$names
NAMES
}

check() {
	connect
	warnings=$(
		! is_app_user || echo "the dump has only the databases that $PGUSER owns, and no roles; set POSTGRESQL_POSTGRES_PASSWORD for a complete one"
		sql -c "SELECT name || ' was set with ALTER SYSTEM, which a dump does not contain; set it in the command of the service'
			FROM pg_settings WHERE name IN ('shared_preload_libraries', 'cron.database_name') AND sourcefile LIKE '%postgresql.auto.conf'"
		sql -c "SELECT format('a standby cannot dump template %I, which refuses connections; back up the primary', datname)
			$closed_templates AND pg_is_in_recovery()"
		each_database "NOT datistemplate AND has_database_privilege(oid, 'CONNECT')" check_extensions
	) || exit
	printf '%s\n' "$warnings" | sort -u | head -n 4 | sed '$!s/$/. /' | tr -d '\n'
}

# A dump lacks the cluster metadata, keys or object IDs on which these extensions depend. It does not
# name the versions of extensions either, and TimescaleDB's catalog fits only its own.
check_extensions() {
	sql <<'SQL'
SELECT format('a dump may not restore the data of extension %s; test it with a drill that queries it, or back up the files instead', extname)
	FROM pg_extension WHERE extname IN ('age', 'citus', 'pg_tde', 'pglogical', 'pgsodium', 'supabase_vault');
SELECT format('database %I has TimescaleDB %s, but this image can restore only %s; run ALTER EXTENSION timescaledb UPDATE',
		current_database(), installed_version, default_version)
	FROM pg_available_extensions WHERE name = 'timescaledb' AND installed_version <> default_version AND EXISTS (SELECT FROM pg_inherits);
SQL
}

dump() {
	connect
	if is_app_user; then
		printf '%s\n' '-- gitswarm postgres dump of owned databases'
		record database "$database"
		each_database "datdba = (SELECT oid FROM pg_roles WHERE rolname = current_user) AND datname <> 'postgres'" \
			pg_dump --no-password --create --no-owner --no-tablespaces || exit
		printf '%s\n' "\\echo '$end_of_dump'"
		return
	fi
	superuser=$(sql -c 'SELECT quote_ident(rolname) FROM pg_roles WHERE oid = 10') || exit
	# pg_dumpall skips these without a warning.
	closed=$(sql -c 'SELECT quote_ident(datname) FROM pg_database WHERE NOT datallowconn AND NOT datistemplate LIMIT 1') || exit
	[ -z "$closed" ] || fail "database $closed refuses connections, so it cannot be dumped; drop it, or run ALTER DATABASE $closed ALLOW_CONNECTIONS true"
	printf '%s\n' '-- gitswarm postgres dump' '\connect postgres'
	record database "$database"
	pipe dump_cluster make_roles_portable || exit
	printf '%s\n' '\connect postgres'
	dump_closed_templates && dump_common_settings || exit
	printf '%s\n' "\\echo '$end_of_dump'"
}

# A tablespace's directory does not exist in the empty copy that a restore starts from.
dump_cluster() { pg_dumpall --no-password --clean --if-exists --no-tablespaces ${GITSWARM_MASKED:+--no-subscriptions --no-role-passwords}; }

closed_templates="FROM pg_database WHERE datistemplate AND NOT datallowconn AND datname <> 'template0'"

# pg_dumpall skips templates that refuse connections. A standby cannot open them, which check reports.
dump_closed_templates() {
	names=$(sql -c "SELECT datname $closed_templates AND NOT pg_is_in_recovery() ORDER BY 1") || return
	while IFS= read -r template <&6; do
		[ -n "$template" ] || continue
		allow_connections true && pipe dump_template close_template || return
		printf '%s\n' '\connect postgres'
		ask "SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS false;', :'old')" "$template" || return
	done 6<<NAMES
$names
NAMES
}

allow_connections() {
	ask "SET default_transaction_read_only = off; SET synchronous_commit = local; ALTER DATABASE :\"old\" ALLOW_CONNECTIONS $1" "$template"
}

dump_template() { PGDATABASE=$template pg_dump --no-password --create --clean --if-exists --no-tablespaces ${GITSWARM_MASKED:+--no-subscriptions}; }

# The first line of output shows that pg_dump has its connection, so the template is open for only a moment.
close_template() {
	IFS= read -r line
	allow_connections false </dev/null && printf '%s\n' "$line" && cat
}

keeps_read_only='gitswarm: keeps default_transaction_read_only'

# pg_dumpall omits ALTER ROLE ALL SET. The names in some lists are stored with their quotes, and a literal would be one name.
dump_common_settings() {
	sql --set marker="$keeps_read_only" <<'SQL'
SELECT format('ALTER ROLE ALL SET %I = %s;', name, CASE
		WHEN name !~ '^(search_path|temp_tablespaces|(local|session)_preload_libraries)$' THEN quote_literal(value)
		WHEN value IN ('', '""') THEN quote_literal('') ELSE value END)
		|| CASE name WHEN 'default_transaction_read_only' THEN format(E'\n\\echo %L', :'marker') ELSE '' END
	FROM pg_db_role_setting, unnest(setconfig) entry, split_part(entry, '=', 1) name, substr(entry, length(name) + 2) value
	WHERE setdatabase = 0 AND setrole = 0;
SQL
}

# end_restoring OUTPUT: removes the settings that applied during a load, unless the dump has set them too.
end_restoring() {
	contains "$1" "$keeps_read_only" || sql -c 'ALTER ROLE ALL RESET default_transaction_read_only' || return
	sql -c 'ALTER ROLE ALL RESET timescaledb.restoring'
}

# pg_dumpall drops and creates every role, which fails for the role that runs the restore. Roles
# precede the databases, so the bulk of the dump is copied without being parsed.
make_roles_portable() {
	while IFS= read -r line; do
		case $line in
		'DROP ROLE IF EXISTS '*';') continue ;;
		'CREATE ROLE '*';') line="DO \$role\$ BEGIN $line EXCEPTION WHEN duplicate_object THEN NULL; END \$role\$;" ;;
		'GRANT '*" GRANTED BY $superuser;") line="${line%" GRANTED BY $superuser;"};" ;;
		esac
		printf '%s\n' "$line" || return
		case $line in '\connect '*) break ;; esac
	done
	cat
}

# A restore works from a database of its own, because it replaces all others.
scratch=gitswarm_restore

# The dump applies a database's settings before it creates the tables. Notices would hide an error.
restore_options='-c default_transaction_read_only=off -c statement_timeout=0 -c client_min_messages=error'

same_superuser='gitswarm: same superuser'

restore() {
	expect_header '-- gitswarm postgres dump'
	[ -n "$header" ] || read -r _ # \connect postgres
	read_names
	connect
	export PGOPTIONS="${PGOPTIONS-} $restore_options"
	if [ -n "$header" ]; then
		restore_owned_databases
		return
	fi
	! is_app_user || fail "the backup needs the superuser; set POSTGRESQL_POSTGRES_PASSWORD on the service"
	sql --dbname $scratch -c 'SELECT 1' >/dev/null 2>&1 || sql -c "CREATE DATABASE $scratch TEMPLATE template0" || exit
	PGDATABASE=$scratch
	expect_volume "$(sql -c 'SHOW data_directory')"
	superuser=$(sql -c 'SELECT quote_ident(current_user)') || exit
	note_initial && clear_cluster || exit

	# Scheduled jobs, such as those of pg_cron, must not write to partly restored data. TimescaleDB
	# rejects parts of its own dump unless it is told about the restore.
	sql -c 'ALTER ROLE ALL SET default_transaction_read_only = on' -c 'ALTER ROLE ALL SET timescaledb.restoring = on' || exit
	output=$(PGOPTIONS="$PGOPTIONS -c timescaledb.restoring=on" && pipe adapt_preamble load) || exit
	expect_end "$output"
	adopt_database && adopt_logins "$(matching "$same_superuser" contains "$output")" || exit
	end_restoring "$output" || exit
	sql --dbname postgres -c "DROP DATABASE $scratch$(force)" && PGDATABASE=postgres && each_database true finish_timescaledb && expect_login
}

restore_owned_databases() {
	[ -n "$app_user" ] || fail "the backup has only the databases of one user; set POSTGRESQL_USERNAME and POSTGRESQL_PASSWORD on the service"
	use_app_user
	expect_volume "$data"
	note_initial || exit
	sql <<SQL || exit
SELECT format('DROP DATABASE %I$(force)', datname) FROM pg_database
	WHERE datdba = (SELECT oid FROM pg_roles WHERE rolname = current_user) AND datname <> 'postgres' \\gexec
SQL
	output=$(pipe rest_of_dump load) || exit
	expect_end "$output"
	adopt_database && expect_login
}

# force: prints the option of DROP DATABASE that ends other sessions, if the server has it.
force() { sql -c "SELECT ' WITH (FORCE)' WHERE current_setting('server_version_num')::int >= 130000"; }

# clear_cluster removes what the entrypoint created. The dump drops postgres and template1 when it
# reaches them, so they are replaced with databases that no background worker can connect to.
clear_cluster() {
	sql --output /dev/null --set force="$(force)" <<'SQL'
\set databases 'FROM pg_database WHERE datname NOT IN (current_database(), ''template0'')'
SELECT format('ALTER DATABASE %I IS_TEMPLATE false ALLOW_CONNECTIONS false', datname) :databases \gexec
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IS NOT NULL AND pid <> pg_backend_pid();
SELECT format('DROP DATABASE %I%s', datname, :'force') :databases \gexec
CREATE DATABASE postgres TEMPLATE template0 ALLOW_CONNECTIONS false;
CREATE DATABASE template1 TEMPLATE template0 ALLOW_CONNECTIONS false IS_TEMPLATE true;
\set roles 'FROM pg_roles WHERE oid >= 16384 AND rolname <> current_user'
SELECT format('DROP OWNED BY %I CASCADE', rolname) :roles \gexec
SELECT format('DROP ROLE %I', rolname) :roles \gexec
SQL
}

# adapt_preamble edits the statements that precede the first database. It keeps the session in the
# scratch database, and omits the superuser's old password, so that the one in the Compose file stays
# valid. Before version 11, a dump does not recreate postgres and template1.
adapt_preamble() {
	printf '%s\n' "$next_line"
	report='' open='ALTER DATABASE postgres ALLOW_CONNECTIONS true; ALTER DATABASE template1 ALLOW_CONNECTIONS true;'
	while IFS= read -r line; do
		case $line in
		"ALTER ROLE $superuser WITH SUPERUSER "*' LOGIN '*';')
			report="\\echo '$same_superuser'" # psql refuses the command until the next database
			[ -z "$password$foreign" ] || continue
			;;
		"ALTER ROLE $superuser WITH "*';') continue ;;
		'DROP DATABASE '*'template1;') open='' ;;
		'\connect '*)
			printf '%s\n' "$open" "$report" "$line" || return
			break
			;;
		esac
		printf '%s\n' "$line" || return
	done
	cat
}

# timescaledb_post_restore repairs foreign keys and rejects the catalog of another version. The image
# installs the extension in every database, where it stays outdated and harmless unless it is used.
finish_timescaledb() {
	sql --output /dev/null <<'SQL'
SELECT format($do$DO $$ BEGIN PERFORM %s.timescaledb_post_restore();
	EXCEPTION WHEN raise_exception THEN
		IF EXISTS (SELECT FROM _timescaledb_catalog.hypertable) THEN
			RAISE 'TimescaleDB: %%; restore with the image that made the backup', SQLERRM;
		END IF;
	END $$ $do$, extnamespace::regnamespace) FROM pg_extension WHERE extname = 'timescaledb' \gexec
SQL
}

load() { pipe adapt_schemas run_dump; }

run_dump() { sql --set VERBOSITY=terse --output /dev/null; }

# adapt_schemas edits two statements that precede a database's rows. No row is in either range, because
# COPY doubles backslashes.
#
# pg_dump empties search_path, which breaks functions that rely on it when an index, a constraint or a
# materialized view calls them. pg_cron can be created only in the database that cron.database_name
# names, so a database that will be renamed has that name for one transaction.
adapt_schemas() {
	call="SELECT pg_catalog.set_config('search_path',"
	cron="current_setting('cron.database_name', true)"
	own="current_setting('gitswarm.database')"
	borrow="BEGIN; SELECT set_config('gitswarm.database', current_database(), true);"
	borrow="$borrow UPDATE pg_database SET datname = $cron WHERE datname = $own AND $cron NOT IN (SELECT datname FROM pg_database);"
	give_back="UPDATE pg_database SET datname = $own WHERE datname = current_database() AND datname <> $own; COMMIT;"
	LC_ALL=C sed -e "/^\\\\connect /,/^$call/s/^$call '', false);\$/$call 'pg_catalog, ' || current_setting('search_path'), false);/" \
		-e "/^\\\\connect /,/^COPY /s/^CREATE EXTENSION IF NOT EXISTS pg_cron WITH SCHEMA [a-z_]*;\$/$borrow & $give_back/"
}

query() {
	connect
	output=$(PGDATABASE=$database sql --set VERBOSITY=terse --field-separator '	' --pset null=NULL -c "$1") || exit
	judge "$output"
}

client() {
	connect
	[ -z "$app_user" ] || use_app_user
	PGDATABASE=$database exec psql
}

pause_jobs() {
	connect
	is_app_user || sql --output /dev/null <<'SQL'
SELECT 'ALTER SYSTEM SET cron.launch_active_jobs = off', 'SELECT pg_reload_conf()' FROM pg_settings WHERE name = 'cron.launch_active_jobs' \gexec
SQL
}

# A load leaves up to max_wal_size of WAL files for later use, unless they are deleted instead of recycled.
begin_compact() { connect && sql --output /dev/null -c 'ALTER SYSTEM SET wal_recycle = off' -c 'SELECT pg_reload_conf()'; }

# The setting is not reloaded, so it lasts until the server has shut down.
end_compact() {
	connect
	sql -c 'ALTER SYSTEM RESET wal_recycle'
	each_database 'NOT datistemplate' sql -c 'VACUUM (FREEZE, ANALYZE)' && sql -c CHECKPOINT
}
