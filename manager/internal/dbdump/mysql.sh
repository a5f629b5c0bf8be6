# shellcheck shell=sh disable=SC2154,SC2034 # common.sh precedes this file
# MySQL and MariaDB. Only MySQL runs the SQL in /*!8xxxx */, and only MariaDB that in /*M! */.

read_settings() {
	client=$(program "$0" mariadb mysql) || exit
	app_user=$(setting MARIADB_USER MYSQL_USER) && app_password=$(setting MARIADB_PASSWORD MYSQL_PASSWORD) &&
		root_host=$(setting MARIADB_ROOT_HOST MYSQL_ROOT_HOST) && MYSQL_PWD=$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD) || exit
	root=$(setting MARIADB_ROOT_USER MYSQL_ROOT_USER) || exit # Bitnami
	database=$(setting MARIADB_DATABASE MYSQL_DATABASE) || exit
	root=${root:-root} && user=$root root_password=$MYSQL_PWD database_is_set=$database
	[ -n "$app_password" ] || app_user='' # the entrypoint does not create it
	root_is_unknown=${MARIADB_RANDOM_ROOT_PASSWORD-}${MYSQL_RANDOM_ROOT_PASSWORD-}${MARIADB_ROOT_PASSWORD_HASH-}${MARIADB_ROOT_PASSWORD_HASH_FILE-}
	export MYSQL_PWD
}

connect() {
	read_settings
	# A random or hashed root password is not available to the container.
	if [ -n "$root_is_unknown" ]; then
		[ -n "$app_password" ] || fail "the root password is random or hashed, and there is no other account; set MYSQL_ROOT_PASSWORD, or MYSQL_USER and MYSQL_PASSWORD"
		user=$app_user MYSQL_PWD=$app_password
	fi
	await ready
}

ready() {
	find_server mariadbd mysqld || return
	case $args in
	*"$newline--help"* | *"$newline--bootstrap"* | *"$newline--initialize"*) return 1 ;;
	*"$newline--skip-networking"*) [ "$pid" = 1 ] || return ;;
	esac
	socket=$(option --socket)
	error=$(sql -e 'DO 1' 2>&1) && return
	case $error in *'ERROR 20'[01][0-9]*) return 1 ;; esac # client errors: the server is not listening yet
	fail "$error"
}

# run PROGRAM ARG...: runs a client against the local server, whatever MYSQL_HOST says.
run() {
	tool=$1
	shift
	"$tool" --protocol=socket --host=localhost ${socket:+"--socket=$socket"} --user="$user" \
		--default-character-set=utf8mb4 --max-allowed-packet=1G "$@"
}

batch() { run "$client" --batch --raw --skip-column-names "$@"; }

# The server's SQL mode would change how names and strings are quoted.
sql() { batch --init-command="SET sql_mode = '' /*!80000 , max_execution_time = 0 */ /*M! , max_statement_time = 0 */" "$@"; }

# literal TEXT: prints an SQL expression for the text that needs no escaping.
literal() { printf "CONVERT(X'%s' USING utf8mb4)" "$(printf %s "$1" | od -An -v -tx1 | tr -d ' \n')"; }

databases="FROM information_schema.schemata WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'lost+found')
	AND schema_name NOT LIKE '#mysql50#%'"
account="CONCAT(QUOTE(User), /*M! IF(is_role = 'Y', '', */ CONCAT('@', QUOTE(Host)) /*M! ) */)"

# accounts [TABLE]: prints the SQL that selects all accounts except those of the server and the entrypoint.
# The password of healthcheck is also stored in the data directory, so an old one would not work.
accounts() {
	printf '%s' "FROM mysql.user u ${1:+JOIN mysql.$1 p USING (User, Host)}
		WHERE User NOT IN ('mysql.sys', 'mysql.session', 'mysql.infoschema', 'mariadb.sys')
		AND NOT (User = $(literal "$root") AND Host IN ('localhost', $(literal "${root_host:-%}")))
		/*M! AND NOT (User IN ('healthcheck', 'mysql') AND Host IN ('localhost', '127.0.0.1', '::1')) */"
}

# generate QUERY: runs the statements that the query returns, and prints their rows as statements.
generate() {
	statements=$(sql -e "$1") || return
	rows=$(printf '%s\n' '/*!80017 SET print_identified_with_as_hex = ON */;' "$statements" | sql) || return
	[ -z "$rows" ] || printf '%s\n' "$rows" | sed 's/$/;/'
}

# Accounts are dumped as statements, which unlike the mysql schema can be loaded by a newer server.
# Roles come first, because CREATE USER may name a default role.
dump_accounts() {
	generate "SELECT /*M! IF(is_role = 'Y', CONCAT('SELECT ', QUOTE(CONCAT('CREATE ROLE IF NOT EXISTS ', QUOTE(User))), ';'), */
			CONCAT('SELECT ', QUOTE(CONCAT('DROP USER IF EXISTS ', $account)), '; SHOW CREATE USER ', $account, ';') /*M! ) */
		$(accounts) /*M! AND User <> 'PUBLIC' */
		ORDER BY /*!80000 (User, Host) NOT IN (SELECT default_role_user, default_role_host FROM mysql.default_roles), */ User"
}

grantee="/*M! IF(User = 'PUBLIC', User, */ $account /*M! ) */"

# identifier COLUMN: prints an SQL expression that quotes the name in the column.
identifier() { printf '%s' "CONCAT('\`', REPLACE($1, '\`', '\`\`'), '\`')"; }

on_table="' ON ', $(identifier Db), '.', $(identifier Table_name)"

dump_grants() { generate "SELECT CONCAT('SHOW GRANTS FOR ', $grantee, ';') $(accounts)"; }

# A grant outlives its table. A grant on a missing table is accepted only if it includes CREATE.
dump_table_grants() {
	sql -e "SELECT CONCAT('GRANT CREATE,', REPLACE(REPLACE(Table_priv, 'Grant', 'Grant option'), 'versioning rows', 'history'),
			$on_table, ' TO ', $grantee, ';',
			IF(FIND_IN_SET('Create', Table_priv), '', CONCAT(' REVOKE CREATE', $on_table, ' FROM ', $grantee, ';')))
		$(accounts tables_priv) AND Table_priv <> ''"
}

# A grant also outlives its column, and then cannot be restored.
dump_column_grants() {
	column="' (', $(identifier Column_name), ')'"
	sql -e "SELECT CONCAT('GRANT ', REPLACE(Column_priv, ',', CONCAT($column, ',')), $column, $on_table, ' TO ', $grantee, ';')
		$(accounts columns_priv) AND Column_priv <> '' AND (HEX(Db), HEX(Table_name), HEX(LOWER(Column_name))) IN
			(SELECT HEX(table_schema), HEX(table_name), HEX(LOWER(column_name)) FROM information_schema.columns)"
}

supports() { "$dumper" --help | grep -q -e "$1"; }

# --dump-history fails if any table is versioned by transaction ID instead of time.
has_history() {
	versioned=$(sql -e "SELECT EXISTS (SELECT 1 FROM information_schema.tables WHERE table_type = 'SYSTEM VERSIONED') AND NOT EXISTS
		(SELECT 1 FROM information_schema.columns WHERE generation_expression = 'ROW START' AND data_type = 'bigint')
		AND @@secure_timestamp = 'NO'") || exit
	[ "$versioned" = 1 ]
}

# A row is current if it ends at the largest timestamp, which MariaDB 11.5 raised. A server with
# another range would take every row for deleted, so this prints a statement that fails there.
require_timestamp_range() {
	probe='ISNULL(FROM_UNIXTIME(4000000000))'
	range=$(sql -e "SELECT $probe") && version=$(sql -e "SELECT SUBSTRING_INDEX(VERSION(), '.', 2)") || return
	message="this server cannot load the system-versioned tables; restore with MariaDB $version, then upgrade"
	printf '%s\n' "EXECUTE IMMEDIATE IF($probe = $range, 'DO 1', 'SIGNAL SQLSTATE ''45000'' SET MESSAGE_TEXT = ''$message''');"
}

# find_dumper sets dumper, and the options that depend on the server.
find_dumper() {
	dumper=mariadb-dump dump_options=--events
	[ "${client##*/}" = mariadb ] || dumper=mysqldump
	case $(sql -e 'SELECT 1 FROM information_schema.events' 2>&1) in *'ERROR 1577'*) dump_options=--skip-events ;; esac # scheduler disabled
	case $("$dumper" --version) in *MariaDB*) ;; *) dump_options="$dump_options$newline--set-gtid-purged=OFF" ;; esac
}

# shellcheck disable=SC2086 # one option per line
run_dumper() { run "$dumper" $dump_options "$@"; }

# dumped_databases: MYSQL_USER may also see databases in which it has only a few rights, and can neither dump
# nor restore them. Such grants do not include the right to events.
dumped_databases() {
	visible=$(list_databases) || return
	if [ "$user" = "$root" ]; then matching "$visible" true; else matching "$visible" may_list_events; fi
}

may_list_events() {
	case $(sql -e "SHOW EVENTS FROM $(quoted "$1")" 2>&1 >/dev/null) in *'ERROR 1044'*) return 1 ;; esac
}

# hidden_routines [DATABASE]: prints the routines whose text MYSQL_USER may not read, such as those of init scripts.
hidden_routines() {
	[ "$user" = "$root" ] || sql -e "SELECT CONCAT(routine_schema, '.', routine_name) FROM information_schema.routines
		WHERE routine_definition IS NULL AND routine_schema NOT IN ('mysql', 'sys') ${1:+AND $(is routine_schema "$1")} ORDER BY 1"
}

# Only --force gets past a hidden routine, and it would hide other errors too.
dump_readable_routines() {
	# shellcheck disable=SC2086 # one name per line
	{ errors=$(set -f && IFS=$newline && run_dumper --force --routines --no-data --no-create-info --skip-triggers --skip-events \
		--skip-lock-tables --no-tablespaces --databases -- $names 2>&1 >&5) && return; } 5>&1
	others=$(printf '%s\n' "$errors" | grep -v -i -e 'sufficient privileges to SHOW CREATE' -e warning)
	[ -z "$others" ] && [ -n "$errors" ] || fail "${others:-$dumper failed}"
}

# omitted_databases: the server hides them from MYSQL_USER, but each has a directory. Its name encodes all
# characters except letters, digits and underscores, so only those are compared.
omitted_databases() {
	data=$(sql -e 'SELECT @@datadir') && dumped=$(dumped_databases) || return
	dumped=$(printf '%s\n' "$dumped" | LC_ALL=C tr -cd 'A-Za-z0-9_\n')
	for directory in "$data"/*/; do
		name=${directory%/} && name=${name##*/}
		case $name in mysql | sys | performance_schema | lost+found | '#'* | '*') continue ;; esac
		contains "$dumped" "$(printf %s "$name" | sed 's/@[0-9a-f]\{4\}//g; s/@..//g')" && continue
		for file in "$directory"*; do
			case $file in *.frm | *.ibd | *.sdi) printf '%s\n' "$name" && break ;; esac
		done
	done
}

check() {
	connect
	[ "$user" != "$root" ] || return 0
	gaps='' && omitted=$(omitted_databases) && hidden=$(hidden_routines) || exit
	[ -z "$omitted" ] || gaps="; the dump omits database $(listed "$omitted")"
	[ -z "$hidden" ] || gaps="$gaps; a restore has routine $(listed "$hidden") only if an init script creates it"
	# MySQL lets only a SYSTEM_USER drop one's view, except together with its database.
	gaps=$gaps$(sql -e "SELECT '; a restore cannot create triggers without --log-bin-trust-function-creators' FROM information_schema.triggers
			WHERE @@log_bin AND NOT @@log_bin_trust_function_creators AND trigger_schema <> 'sys' LIMIT 1;
		SELECT '; a restore cannot replace the views of root' FROM information_schema.views
			WHERE ${hidden:+NOT} FALSE /*M! AND FALSE */ AND definer LIKE 'root@%' LIMIT 1" | tr -d '\n') || exit
	[ -z "$gaps" ] || printf '%s\n' "the root password is random or hashed, so gitswarm logs in as $user$gaps; \
replace that setting with MYSQL_ROOT_PASSWORD and the actual password, or back up the files instead"
}

dump() {
	connect
	find_dumper
	names=$(dumped_databases) && hidden=$(hidden_routines) || exit
	printf '%s\n' '-- gitswarm mysql dump' 'SET NAMES utf8mb4;'
	record database "$database" && record user "$app_user"
	if [ "$user" = "$root" ]; then
		dump_accounts && grants=$(dump_grants) || exit
		# A view is checked with the privileges of its definer, so grants come first if they can.
		printf '%s\n' "$grants" | sed '/`\.`/d' && dump_table_grants || exit
	fi
	if [ -n "$names" ]; then
		set -- --single-transaction --hex-blob --no-tablespaces
		if [ -z "$hidden" ]; then set -- "$@" --routines; else dump_readable_routines || exit; fi
		! supports --init-command || set -- "$@" --init-command='/*!80000 SET max_execution_time = 0 */'
		if [ -z "${GITSWARM_MASKED-}" ] && supports --dump-history && has_history; then
			set -- "$@" --dump-history
			require_timestamp_range || exit
		fi
		# shellcheck disable=SC2086 # one name per line
		(set -f && IFS=$newline && run_dumper "$@" --databases -- $names) || exit
	fi
	if [ "$user" = "$root" ]; then
		printf '%s\n' "$grants" | sed -n '/ ON [A-Z][A-Z ]* `.*`\.`/p' && dump_column_grants || exit # ON FUNCTION etc.
	fi
	printf '%s\n' "SELECT '$end_of_dump';"
}

scratch=gitswarm_restore

restore() {
	expect_header '-- gitswarm mysql dump'
	read -r _ # SET NAMES, which the client does too
	read_names
	connect
	expect_volume "$(sql -e 'SELECT @@datadir')"
	case $next_line in
	'' | 'DROP USER '* | 'CREATE ROLE '* | 'GRANT '*) feed=unlogged_dump ;;
	*) feed=renamed_dump ;;
	esac
	[ "$user" = "$root" ] || unlogged=''
	note_initial && clear_server || exit
	[ "$user" != "$root" ] || configure_server || exit
	output=$(pipe "$feed" load) || exit
	expect_end "$output"
	[ "$user" != "$root" ] || adopt || exit
	expect_login
}

# These settings last until the restart. --hex-blob doubles the size of a row, strict mode rejects
# wide tables that already exist, and events would run on partly restored data.
configure_server() {
	sql -e 'SET GLOBAL max_allowed_packet = 1073741824, GLOBAL log_bin_trust_function_creators = 1, GLOBAL innodb_strict_mode = OFF' &&
		generate "SELECT 'SET GLOBAL event_scheduler = OFF;' FROM DUAL WHERE @@event_scheduler = 'ON'"
}

# clear_server removes what the entrypoint created. The account in MYSQL_USER stays if the dump has none.
clear_server() {
	names=$(dumped_databases) || return
	while IFS= read -r name <&6; do
		[ -z "$name" ] || clear_database "$name" || return
	done 6<<NAMES
$names
NAMES
	[ "$user" = "$root" ] || return 0
	kept=''
	[ "$feed" != renamed_dump ] || kept=$app_user
	generate "SELECT CONCAT(/*M! IF(is_role = 'Y', 'DROP ROLE ', */ 'DROP USER ' /*M! ) */, $account, ';')
		$(accounts) AND User NOT IN ('PUBLIC', $(literal "$kept"))"
}

# clear_database keeps the routines that MYSQL_USER cannot dump, and so their database.
clear_database() {
	hidden=$(hidden_routines "$1") || return
	if [ -z "$hidden" ]; then
		sql -e "SET foreign_key_checks = 0; DROP DATABASE $(quoted "$1")"
		return
	fi
	execute <<SQL
SELECT CONCAT('SET foreign_key_checks = 0; USE ', $(literal "$(quoted "$1")"), ';');
SELECT CONCAT('DROP ', IF(table_type = 'VIEW', 'VIEW ', 'TABLE '), $(identifier table_name), ';')
	FROM information_schema.tables WHERE $(is table_schema "$1");
SELECT CONCAT('DROP EVENT ', $(identifier event_name), ';') FROM information_schema.events WHERE $(is event_schema "$1");
SQL
}

# The binary log would double the disk usage.
unlogged='SET sql_log_bin = 0;'

unlogged_dump() { printf '%s\n' "$unlogged" && rest_of_dump; }

# The MariaDB client prints the failed statement, which can contain data and password hashes.
load() {
	{ errors=$(sql --binary-mode --comments 2>&1 >&5) && return; } 5>&1
	fail "$(printf '%s\n' "$errors" | tail -n 1)"
}

query() {
	connect
	output=$(batch ${database:+"--database=$database"} -e "$1") || exit
	judge "$output"
}

client() {
	connect
	run "$client" ${database:+"--database=$database"}
}

# Only MySQL can store the setting, but MariaDB's scheduler is off by default.
pause_jobs() {
	connect
	[ "$user" != "$root" ] || generate "SELECT 'SET /*M! GLOBAL */ /*!80000 PERSIST */ event_scheduler = OFF;' FROM DUAL WHERE @@event_scheduler <> 'DISABLED'"
}
