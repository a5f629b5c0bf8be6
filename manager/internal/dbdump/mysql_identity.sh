# shellcheck shell=sh disable=SC2154,SC2034,SC2016 # shares its variables with the other scripts
# Gives a restored MySQL or MariaDB server the destination's database name, user and passwords.
# $rename_program is mysql_rename.awk.

list_databases() { sql -e "SELECT schema_name $databases ORDER BY 1"; }

list_logins() { sql -e "SELECT DISTINCT User $(accounts) /*M! AND is_role = 'N' */ AND User NOT IN ('', '$scratch') ORDER BY 1"; }

has_tables() { [ "$(sql -e "SELECT COUNT(*) FROM information_schema.tables WHERE $(is table_schema "$1")")" != 0 ]; }

# is EXPRESSION TEXT: prints a condition that ignores collations.
is() { printf %s "HEX($1) = HEX($(literal "$2"))"; }

quoted() { printf '`%s`' "$(printf %s "$1" | sed 's/`/``/g')"; }

# execute: runs the statements that the queries on standard input return. Neither appears in arguments.
execute() {
	statements=$(sql) || return
	printf '%s\n' "$unlogged" "$statements" | load >/dev/null
}

# rename OLD_DATABASE OLD_USER: filters the output of mysqldump.
rename() {
	awk=$(command -v awk || program busybox awk) || exit
	[ "${awk##*/}" = awk ] || awk="$awk awk"
	OLD_DATABASE=$1 NEW_DATABASE=$database OLD_USER=$2 NEW_USER=$app_user KEEP=$initial_databases LC_ALL=C $awk "$rename_program"
}

# A dump without accounts was made by MYSQL_USER. Such a user can create only its own database and
# objects, so they are renamed while they are loaded.
renamed_dump() {
	old=''
	[ -z "$database" ] || old=${source_database:-*}
	unlogged_dump | rename "$old" '*'
}

# note_initial remembers what the entrypoint created.
note_initial() {
	initial_databases=$(list_databases) || return
	initial_passwords=''
	[ "$user" = "$root" ] || return 0
	initial_logins=$(list_logins) || return
	initial_passwords=$(generate "SELECT CONCAT('SHOW CREATE USER ', $account, ';') $(accounts) /*M! AND is_role = 'N' */ AND NOT $(is User "$app_user")") || return
	initial_passwords=$(printf '%s\n' "$initial_passwords" | sed 's/^CREATE USER /ALTER USER IF EXISTS /; s/ DEFAULT ROLE .* REQUIRE / REQUIRE /')
}

# print_passwords prints statements that give the accounts of the init scripts their passwords in another server.
print_passwords() { connect && note_initial && printf '%s\n' "$initial_passwords"; }

# adopt renames the source's database and user in a server that has both.
adopt() {
	source='' old_user=''
	[ -z "$database" ] || find_source MYSQL_DATABASE
	logins=$(list_logins) || return
	[ -z "$app_user" ] || contains "$logins" "$app_user" || find_source_user || return
	# The destination's user may also have been an unimportant account of the source.
	if [ -n "$foreign" ] && contains "$logins" "$app_user" && contains "$logins" "$source_user" && lacks "$initial_logins" "$source_user"; then
		old_user=$source_user
	fi
	[ -z "$source$old_user" ] || rename_objects || return
	if [ -n "$app_user" ] && { [ -n "$source$old_user" ] || lacks "$logins" "$app_user"; }; then
		create_app_user || return
	fi
	[ -z "$app_user" ] || set_password "$app_user" "$app_password" || return
	expect_initial user "$initial_logins" "$(list_logins)"
	[ -z "$foreign" ] || printf '%s\n' "$unlogged" "${initial_passwords-}" | load
}

# find_source_user sets old_user to the account that was MYSQL_USER in the source, if there is one.
find_source_user() {
	if contains "$logins" "$source_user"; then
		old_user=$source_user
	else
		old_user=$(sql -e "SELECT DISTINCT User $(accounts db) /*M! AND is_role = 'N' */ AND p.Create_priv = 'Y' AND p.Alter_priv = 'Y'
			AND $(is "REPLACE(Db, '\\\\', '')" "${source:-$database}") ORDER BY 1") || return
	fi
	old_user=$(matching "$old_user" lacks "$initial_logins")
	case $old_user in *"$newline"*)
		fail "the backup has no user $app_user, and does not say which of $(listed "$old_user") it replaces; make a new dump of the source, or set MYSQL_USER to one of these names"
		;;
	esac
}

create_app_user() {
	execute <<SQL || return
SELECT CONCAT('CREATE USER ', QUOTE($(literal "$app_user")), ';') FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM mysql.user WHERE $(is User "$app_user"));
SQL
	[ -z "$database" ] || execute <<SQL
SELECT CONCAT('GRANT ALL ON ', $(literal "$(quoted "$database")"), '.* TO ', $account, ';') FROM mysql.user WHERE $(is User "$app_user");
SQL
}

# set_password USER PASSWORD
set_password() {
	execute <<SQL
SELECT CONCAT('ALTER USER ', $account, ' IDENTIFIED BY ', QUOTE($(literal "$2")), ';') FROM mysql.user WHERE $(is User "$1");
SQL
}

# rename_objects: the server can rename tables and accounts, but not a database. Views, routines, triggers
# and events keep the old names in their definitions, so they are created again.
rename_objects() {
	find_dumper
	redefinitions=''
	# The renamed database comes first, because the others may depend on it.
	while IFS= read -r name <&6; do
		[ -z "$name" ] || redefine "$name" || return
	done 6<<NAMES
$source
$(matching "$(list_databases)" lacks "$source")
NAMES
	sql -e 'SET GLOBAL automatic_sp_privileges = OFF' || return # dropping a routine would revoke its grants
	[ -z "$old_user" ] || execute <<SQL || return
SELECT CONCAT('DROP USER ', $account, ';') FROM mysql.user WHERE $(is User "$app_user");
SELECT CONCAT('RENAME USER ', $account, ' TO ', QUOTE($(literal "$app_user")), '@', QUOTE(Host), ';') FROM mysql.user WHERE $(is User "$old_user");
SQL
	[ -z "$source" ] || move_tables || return
	printf '%s\n' "$unlogged" "$redefinitions" "${source:+DROP DATABASE $(quoted "$source");}" | load >/dev/null
}

# redefine DATABASE: adds its definitions to $redefinitions, if the new names change them.
redefine() {
	before=$(definitions "$1") && after=$(printf '%s\n' "$before" | rename "$source" "$old_user") || return
	[ "$after" = "$before" ] || redefinitions=$redefinitions$newline$after
}

# definitions DATABASE: prints statements that replace everything in it but the tables.
definitions() {
	printf '%s\n' "USE $(quoted "$1");" '/*M! SET system_versioning_alter_history = KEEP */;'
	sql -e "SELECT CONCAT('DROP TRIGGER IF EXISTS ', $(identifier trigger_name), ';') FROM information_schema.triggers WHERE $(is trigger_schema "$1");
		$(alter_sequence_columns "$1" '' "'SET DEFAULT (', column_default, ')'")" || return
	options='--no-data --skip-lock-tables --skip-dump-date --no-tablespaces'
	# shellcheck disable=SC2086 # lists of options and names
	run_dumper $options --no-create-info --routines -- "$1" || return
	views=$(sql -e "SELECT table_name FROM information_schema.views WHERE $(is table_schema "$1")") || return
	# shellcheck disable=SC2086
	[ -z "$views" ] || (set -f -- $options --skip-triggers --skip-events -- "$1" && IFS=$newline && run_dumper "$@" $views)
}

# alter_sequence_columns DATABASE PREFIX ACTION: prints a query for statements about the columns whose
# default is one of MariaDB's sequences, which it names with their database.
alter_sequence_columns() {
	printf %s "SELECT CONCAT('ALTER TABLE ', $(literal "$2"), $(identifier table_name), ' ALTER COLUMN ', $(identifier column_name), ' ', $3, ';')
		FROM information_schema.columns WHERE $(is table_schema "$1") AND column_default LIKE '%nextval(\`%' AND column_default NOT LIKE '''%';"
}

move_tables() {
	old=$(literal "$(quoted "$source").") new=$(literal "$(quoted "$database")")
	execute <<SQL || return
SELECT CONCAT('DROP DATABASE IF EXISTS ', $new, '; CREATE DATABASE ', $new, ' COLLATE ', default_collation_name, ';')
	FROM information_schema.schemata WHERE $(is schema_name "$source");
SELECT '/*M! SET system_versioning_alter_history = KEEP */;';
$(alter_sequence_columns "$source" "$(quoted "$source")." "'DROP DEFAULT'")
SELECT CONCAT('DROP TRIGGER ', $old, $(identifier trigger_name), ';') FROM information_schema.triggers WHERE $(is trigger_schema "$source");
SELECT CONCAT('RENAME TABLE ', $old, $(identifier table_name), ' TO ', $new, '.', $(identifier table_name), ';')
	FROM information_schema.tables WHERE $(is table_schema "$source") AND table_type <> 'VIEW';
SQL
	for table in db tables_priv columns_priv procs_priv; do
		sql -e "$unlogged UPDATE IGNORE mysql.$table SET Db = $(literal "$database") WHERE $(is "REPLACE(Db, '\\\\', '')" "$source")" || return
	done
	sql -e "$unlogged FLUSH PRIVILEGES"
}

# expect_login connects as the application will, unless its account does not admit local connections.
expect_login() {
	[ -z "$database" ] || contains "$(list_databases)" "$database" ||
		fail "the backup has no database $database; restore another backup, or set MYSQL_DATABASE to a name that it has"
	expect_initial database "$initial_databases" "$(list_databases)"
	[ -n "$app_user" ] && [ "$user" != "$app_user" ] || return 0
	hosts=$(sql -e "SELECT Host FROM mysql.user WHERE $(is User "$app_user") OR User = '' AND Host = 'localhost'") || exit
	[ "$hosts" = % ] || return 0
	error=$(user=$app_user MYSQL_PWD=$app_password && sql ${database:+"--database=$database"} -e 'DO 1' 2>&1) ||
		fail "$app_user cannot log in to the restored database: $error"
}

log_in() { connect && expect_login; }

# find_files OPTION...: sets data, given the options of the service's command.
find_files() {
	args=$(printf '%s\n' "$@")
	data=$(option --datadir)
	for candidate in /bitnami/mariadb/data /bitnami/mysql/data /var/lib/mysql; do
		[ -n "$data" ] || [ ! -d "$candidate/mysql" ] || data=$candidate
	done
}

files_owner() {
	find_files "$@"
	[ -z "$data" ] || print_owner "$data" mysql
}

# adopt_files OPTION...: works on the files of another server, whose passwords are unknown. It runs as
# their owner, and starts a server of its own that only that user can reach.
adopt_files() {
	initial_passwords=$(cat) # see print_passwords
	find_files "$@"
	read_settings
	daemon=$(program "${client##*/}d" mysqld) && work=$(mktemp -d || mktemp -d "$data/.XXXXXX") || exit
	printf '%s\n' "$unlogged" "CREATE USER $scratch@localhost;" "GRANT ALL ON *.* TO $scratch@localhost WITH GRANT OPTION;" >"$work/init" || exit
	socket=$work/socket
	"$daemon" "$@" --datadir="$data" --socket="$socket" --pid-file="$work/pid" --init-file="$work/init" --tmpdir="$work" --log-error="$work/log" \
		--skip-networking --loose-mysqlx=OFF --loose-skip-slave-start --loose-skip-replica-start --event-scheduler=OFF </dev/null >>"$work/log" 2>&1 &
	server=$!
	user=$scratch MYSQL_PWD=''
	until sql -e 'SELECT 1 FROM mysql.user' >/dev/null 2>&1; do
		kill -0 $server 2>/dev/null || fail "$(grep -m 1 ERROR "$work/log" || tail -n 1 "$work/log")"
		nap
	done
	configure_server && adopt_root && adopt && expect_login || exit
	sql -e "$unlogged DROP USER $scratch@localhost" && kill $server && wait $server && rm -rf "$work"
}

adopt_root() {
	[ -z "$root_is_unknown" ] || root_password=$(od -An -N24 -tx1 /dev/urandom | tr -d ' \n')
	[ -n "$root_password${MARIADB_ALLOW_EMPTY_ROOT_PASSWORD-}${MYSQL_ALLOW_EMPTY_PASSWORD-}" ] || return 0
	set_password "$root" "$root_password"
}
