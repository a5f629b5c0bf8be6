# shellcheck shell=sh disable=SC2154 # common.sh precedes this file

connect() {
	program pg_dumpall >/dev/null
	PGUSER=$(setting POSTGRES_USER PGUSER) && password=$(setting POSTGRES_PASSWORD PGPASSWORD) || exit
	# The container's variables may name another server, such as the production database.
	unset PGHOST PGHOSTADDR PGSERVICE
	export PGUSER="${PGUSER:-postgres}" PGPASSWORD="$password" PGDATABASE=postgres
	export PGOPTIONS="${PGOPTIONS-} -c role=none" # a database's default role would replace the superuser
	await ready
}

# Lines 4 to 6 of postmaster.pid are the port, the socket directory and the listen address. The
# entrypoint's temporary server has no listen address, and is never process 1.
ready() {
	lock=${PGDATA:-/var/lib/postgresql/data}/postmaster.pid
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

dump() {
	connect
	superuser=$(sql -c 'SELECT quote_ident(rolname) FROM pg_roles WHERE oid = 10') || exit
	# pg_dumpall skips these without a warning.
	closed=$(sql -c 'SELECT quote_ident(datname) FROM pg_database WHERE NOT datallowconn AND NOT datistemplate LIMIT 1') || exit
	[ -z "$closed" ] || fail "database $closed refuses connections, so it cannot be dumped; drop it, or run ALTER DATABASE $closed ALLOW_CONNECTIONS true"
	printf '%s\n' '-- gitswarm postgres dump' '\connect postgres'
	pipe dump_cluster make_roles_portable || exit
	printf '%s\n' "\\echo '$end_of_dump'"
}

# A tablespace's directory does not exist in the empty copy that a restore starts from.
dump_cluster() { pg_dumpall --no-password --clean --if-exists --no-tablespaces; }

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

restore() {
	expect_header '-- gitswarm postgres dump'
	connect
	# The dump applies a database's settings before it creates the tables. Notices would hide an error.
	export PGOPTIONS="${PGOPTIONS-} -c default_transaction_read_only=off -c client_min_messages=error"
	expect_volume "$(sql -c 'SHOW data_directory')"
	superuser=$(sql -c 'SELECT quote_ident(current_user)') || exit
	clear_cluster || exit
	output=$(pipe keep_password load) || exit
	expect_end "$output"
}

# clear_cluster removes what the entrypoint created. The dump recreates postgres and template1.
clear_cluster() {
	sql --output /dev/null <<'SQL'
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IS NOT NULL AND pid <> pg_backend_pid();
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname), format('DROP DATABASE %I', datname)
	FROM pg_database WHERE datname NOT IN ('postgres', 'template0', 'template1') \gexec
\set roles 'FROM pg_roles WHERE oid >= 16384 AND rolname <> current_user'
\connect template1
SELECT format('DROP OWNED BY %I CASCADE', rolname) :roles \gexec
\connect postgres
SELECT format('DROP OWNED BY %I CASCADE', rolname) :roles \gexec
SELECT format('DROP ROLE %I', rolname) :roles \gexec
SQL
}

# keep_password omits the superuser's old password, so that the one in the Compose file stays valid.
keep_password() {
	while IFS= read -r line; do
		case $line in "ALTER ROLE $superuser WITH "*';') [ -z "$password" ] || continue ;; esac
		printf '%s\n' "$line" || return
		case $line in '\connect template1') break ;; esac
	done
	cat
}

load() { sql --set VERBOSITY=terse --output /dev/null; }

query() {
	connect
	database=$(setting POSTGRES_DB) || exit
	output=$(PGDATABASE=${database:-$PGUSER} sql --set VERBOSITY=terse --field-separator '	' --pset null=NULL -c "$1") || exit
	judge "$output"
}
