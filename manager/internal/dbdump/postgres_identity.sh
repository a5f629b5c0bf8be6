# shellcheck shell=sh disable=SC2154,SC2034 # shares its variables with the other scripts
# Gives a restored PostgreSQL server the destination's database name, users and passwords. All of it
# happens in the catalog.

# statements [OLD NEW]: runs standard input with the psql variables old and new.
statements() { sql --set VERBOSITY=terse --set old="${1-}" --set new="${2-}"; }

# ask QUERY [OLD NEW]
ask() { printf '%s\n' "$1" | statements "${2-}" "${3-}"; }

list_databases() { ask "SELECT datname FROM pg_database WHERE NOT datistemplate AND datname <> '$scratch' ORDER BY 1"; }

list_logins() { ask 'SELECT rolname FROM pg_roles WHERE rolcanlogin ORDER BY 1'; }

has_role() { [ -n "$(ask "SELECT 1 FROM pg_roles WHERE rolname = :'old'" "$1")" ]; }

owner_of() { ask "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = :'old'" "$1"; }

# Tables of extensions do not count: some images install one in every database. A database that cannot be
# read must not be taken for empty.
has_tables() {
	tables=$(export PGDATABASE="$1" && ask "SELECT 1 FROM pg_class c WHERE oid >= 16384 AND relkind IN ('r', 'p', 'm')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e') LIMIT 1") || return 0
	[ -n "$tables" ]
}

# note_initial remembers what the entrypoint created.
note_initial() {
	initial_databases=$(list_databases) && initial_databases=$(matching "$initial_databases" lacks postgres) || return
	initial_passwords=''
	! is_app_user || return 0
	initial_logins=$(list_logins) &&
		initial_passwords=$(ask "SELECT format('ALTER ROLE %I PASSWORD %L;', rolname, rolpassword) FROM pg_authid WHERE rolcanlogin AND oid <> 10")
}

# print_passwords prints statements that give the accounts of the init scripts their passwords in another server.
print_passwords() {
	connect
	is_app_user || ask "SELECT format('SELECT %L FROM pg_roles WHERE rolname = %L \\gexec', format('ALTER ROLE %I PASSWORD %L', rolname, rolpassword), rolname)
		FROM pg_authid WHERE rolcanlogin AND oid <> 10"
}

adopt_database() {
	if [ -z "$source_database$database_is_set" ] && lacks "$(list_databases)" "$database"; then
		source_database=$(owner_of template1) || return # without POSTGRES_DB, it is named after the superuser
	fi
	find_source POSTGRES_DB
	[ -z "$source" ] || rename_database || return
	expect_initial database "$initial_databases" "$(list_databases)"
}

rename_database() {
	(
		[ "$PGDATABASE" != postgres ] || PGDATABASE=template1
		statements "$source" "$database" <<'SQL'
\o /dev/null
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS false', datname) FROM pg_database WHERE datname IN (:'old', :'new') \gexec
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IN (:'old', :'new') AND pg_has_role(coalesce(usesysid, 10), 'member');
DROP DATABASE IF EXISTS :"new";
ALTER DATABASE :"old" RENAME TO :"new";
ALTER DATABASE :"new" ALLOW_CONNECTIONS true;
SELECT 'CREATE DATABASE postgres TEMPLATE template0' WHERE :'old' = 'postgres' \gexec
SQL
	) || return
	is_app_user || each_database true rename_in_cron database "$source" "$database"
}

# rename_in_cron COLUMN OLD NEW: the jobs of pg_cron name their database and user. The table's trigger
# needs the library, which adopt_files does not load.
rename_in_cron() {
	ask "SET session_replication_role = replica;
		SELECT format('UPDATE cron.job SET $1 = %L WHERE $1 = %L', :'new', :'old') FROM pg_extension WHERE extname = 'pg_cron' \\gexec" "$2" "$3"
}

# adopt_logins SAME: SAME is set if the destination's superuser could log in to the source too.
adopt_logins() {
	source_superuser=$(owner_of template1) || return
	if [ -n "$app_user" ] && lacks "$(list_logins)" "$app_user"; then # Bitnami
		source_user=$(owner_of "$database") || return
		[ "$source_user" != "$admin" ] || fail "the backup has no user $app_user, and $admin owns its database; set POSTGRESQL_USERNAME to $admin"
		hand_over "$source_user" "$app_user" && ask 'ALTER ROLE :"new" LOGIN NOSUPERUSER CREATEDB' '' "$app_user" || return
	fi
	if [ "$source_superuser" != "$admin" ] && { [ -n "$foreign" ] || [ -z "$1" ]; } && lacks "$initial_logins" "$source_superuser"; then
		! has_role "$source_superuser" || hand_over "$source_superuser" "$admin" || return
	fi
	expect_initial user "$initial_logins" "$(list_logins)"
	[ -z "$foreign" ] || ask "$initial_passwords" || return
	[ -z "$app_user" ] || [ -z "$app_password" ] || set_password "$app_user" "$app_password"
}

# hand_over OLD NEW: gives NEW the place of OLD. If both exist, OLD stays without a login, because
# dropping it would also drop its policies.
hand_over() {
	each_database true rename_in_cron username "$1" "$2" || return
	if has_role "$2"; then
		each_database "datname <> 'template0'" transfer_objects "$1" "$2" && statements "$1" "$2" <<'SQL' || return
\o /dev/null
UPDATE pg_db_role_setting s SET setrole = n.oid FROM pg_roles o, pg_roles n WHERE o.rolname = :'old' AND n.rolname = :'new' AND setrole = o.oid
	AND NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setrole = n.oid AND setdatabase = s.setdatabase);
ALTER ROLE :"old" PASSWORD NULL;
SELECT format('ALTER ROLE %I NOLOGIN', rolname) FROM pg_roles WHERE rolname = :'old' AND oid <> 10 \gexec
SQL
	else
		ask 'ALTER ROLE :"old" RENAME TO :"new"' "$1" "$2" || return
	fi
	each_database true keep_user_schema "$1" "$2"
}

# REASSIGN OWNED omits default privileges and user mappings, and refuses the role that ran initdb.
transfer_objects() {
	statements "$1" "$2" <<'SQL'
SELECT format('REASSIGN OWNED BY %I TO %I', :'old', :'new') FROM pg_roles WHERE rolname = :'old' AND oid <> 10 \gexec
SELECT format('ALTER DEFAULT PRIVILEGES FOR ROLE %I %s %s', :'new', 'IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, action)
	FROM pg_default_acl,
		LATERAL (SELECT (ARRAY['TABLES', 'SEQUENCES', 'FUNCTIONS', 'TYPES', 'SCHEMAS', 'LARGE OBJECTS'])[strpos('rSfTnL', defaclobjtype::text)]) k (kind),
		LATERAL (SELECT 1, format('REVOKE ALL ON %s FROM PUBLIC', kind) UNION ALL
			SELECT 2, format('GRANT %s ON %s TO %s%s', privilege_type, kind, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
				CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) FROM aclexplode(defaclacl) WHERE grantee <> defaclrole) a (step, action)
	WHERE pg_get_userbyid(defaclrole) = :'old' ORDER BY step \gexec
SELECT format('CREATE USER MAPPING IF NOT EXISTS FOR %I SERVER %I %s', :'new', srvname,
		(SELECT 'OPTIONS (' || string_agg(format('%I %L', option_name, option_value), ', ') || ')' FROM pg_options_to_table(umoptions)))
	FROM pg_user_mappings WHERE usename = :'old' \gexec
SQL
}

# The default search_path includes the schema that is named after the user.
keep_user_schema() {
	statements "$1" "$2" <<'SQL'
SELECT format('ALTER ROLE %I IN DATABASE %I SET search_path = %I, public', :'new', current_database(), nspname) FROM pg_namespace
	WHERE nspname = :'old' AND NOT EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) setting WHERE setting LIKE 'search_path=%'
		AND (setrole = 0 OR pg_get_userbyid(setrole) = :'new') AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))) \gexec
SQL
}

# set_password USER PASSWORD
set_password() {
	GITSWARM_PASSWORD=$2 sql --set VERBOSITY=terse --set user="$1" <<'SQL'
\set password `printf %s "$GITSWARM_PASSWORD"`
ALTER ROLE :"user" PASSWORD :'password';
SQL
}

# expect_login connects as the application will.
expect_login() {
	[ -z "$app_user" ] || use_app_user
	error=$(export PGDATABASE="$database" && sql -c 'SELECT 1' 2>&1) || fail "$PGUSER cannot log in to the restored database $database: ${error##*FATAL:  }"
}

# The official image trusts local connections, so only the container's address tests the password.
log_in() {
	connect
	read -r PGHOST </proc/sys/kernel/hostname && PGCONNECT_TIMEOUT=10 && export PGCONNECT_TIMEOUT && expect_login
}

files_owner() {
	read_settings
	# A standby takes no writes, and without a password the image has not created the accounts.
	[ -e "$data/standby.signal" ] || [ -z "$password$app_password${POSTGRES_HOST_AUTH_METHOD-}" ] || print_owner "$data" PG_VERSION
}

# detach_copy leaves another server's files as a dump would. They would otherwise consume changes that a publisher
# keeps for the original, and write into the original's archive. Bitnami's files have no postgresql.conf.
detach_copy() {
	ask 'UPDATE pg_subscription SET subenabled = false' || return
	config=$data/postgresql.conf
	[ -e "$config" ] || config=/dev/null
	[ "$(postgres -D "$data" -c config_file="$config" -C archive_mode)" = off ] || ask 'ALTER SYSTEM SET archive_mode = off'
}

# adopt_files works on the files of another server, whose superuser and password are unknown. It runs
# as their owner, and starts a server of its own that only that user can reach.
adopt_files() {
	initial_passwords=$(cat) # see print_passwords
	read_settings
	program pg_ctl >/dev/null
	work=$data/$scratch
	rm -rf "$data/postmaster.pid" "$work" && mkdir -m 700 "$work" && echo 'local all all trust' >"$work/hba" || exit
	# The limits only have to admit the slots, prepared transactions and log segments that the files may have.
	set -- -D "$data" -c config_file=/dev/null -c hba_file="$work/hba" -c ident_file=/dev/null -c listen_addresses= -c port=5432 \
		-c unix_socket_directories="$work" -c archive_mode=off -c ssl=off -c synchronous_standby_names= -c shared_preload_libraries= \
		-c wal_level=logical -c max_replication_slots=100 -c max_prepared_transactions=100 -c max_logical_replication_workers=0 \
		-c min_wal_size=2GB -c max_wal_size=2GB
	echo "CREATE ROLE $scratch SUPERUSER LOGIN" | postgres --single "$@" -c exit_on_error=on template1 >"$work/log" 2>&1 ||
		fail "$(grep -e FATAL -e ERROR "$work/log" || tail -n 1 "$work/log")"
	postgres "$@" </dev/null >"$work/log" 2>&1 &
	server=$!
	export PGHOST="$work" PGPORT=5432 PGUSER="$scratch" PGDATABASE=template1 PGOPTIONS="$PGOPTIONS $restore_options"
	until pg_isready -q; do
		kill -0 $server 2>/dev/null || fail "$(tail -n 1 "$work/log")"
		nap
	done
	adopt_database && adopt_logins "$(matching "$admin" contains "$(list_logins)")" && ask 'ALTER ROLE :"new" SUPERUSER LOGIN' '' "$admin" && set_password "$admin" "$password" || exit
	PGUSER=$admin
	[ -z "$foreign" ] || detach_copy || exit
	ask "DROP ROLE $scratch" && expect_login || exit
	kill -INT $server && wait $server && rm -rf "$work"
}
