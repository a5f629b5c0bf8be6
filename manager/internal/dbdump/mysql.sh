# shellcheck shell=sh disable=SC2154 # common.sh precedes this file
# MySQL and MariaDB. Only MySQL runs the SQL in /*!8xxxx */, and only MariaDB that in /*M! */.

connect() {
	client=$(program "$0" mariadb mysql) || exit
	app_user=$(setting MARIADB_USER MYSQL_USER) && app_password=$(setting MARIADB_PASSWORD MYSQL_PASSWORD) &&
		root_host=$(setting MARIADB_ROOT_HOST MYSQL_ROOT_HOST) && MYSQL_PWD=$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD) || exit
	user=root
	# A random or hashed root password is not available to the container.
	if [ -n "${MARIADB_RANDOM_ROOT_PASSWORD-}${MYSQL_RANDOM_ROOT_PASSWORD-}${MARIADB_ROOT_PASSWORD_HASH-}${MARIADB_ROOT_PASSWORD_HASH_FILE-}" ]; then
		[ -n "$app_password" ] || fail "the root password is random or hashed, and there is no other account; set MYSQL_ROOT_PASSWORD, or MYSQL_USER and MYSQL_PASSWORD"
		user=$app_user MYSQL_PWD=$app_password
	fi
	export MYSQL_PWD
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

sql() { run "$client" --batch --raw --skip-column-names "$@"; }

# literal TEXT: prints an SQL expression for the text that needs no escaping.
literal() { printf "CONVERT(X'%s' USING utf8mb4)" "$(printf %s "$1" | od -An -v -tx1 | tr -d ' \n')"; }

databases="FROM information_schema.schemata WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'lost+found')
	AND schema_name NOT LIKE '#mysql50#%'"
account="CONCAT(QUOTE(User), /*M! IF(is_role = 'Y', '', */ CONCAT('@', QUOTE(Host)) /*M! ) */)"

# accounts prints the SQL that selects all accounts except those of the server and the entrypoint.
# The password of healthcheck is also stored in the data directory, so an old one would not work.
accounts() {
	printf '%s' "FROM mysql.user u WHERE User NOT IN ('mysql.sys', 'mysql.session', 'mysql.infoschema', 'mariadb.sys')
		AND NOT (User = 'root' AND Host IN ('localhost', $(literal "${root_host:-%}")))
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

dump_grants() {
	generate "SELECT CONCAT('SHOW GRANTS FOR ', /*M! IF(User = 'PUBLIC', User, */ $account /*M! ) */, ';') $(accounts)"
}

dump() {
	connect
	dumper=mariadb-dump
	[ "${client##*/}" = mariadb ] || dumper=mysqldump
	names=$(sql -e "SELECT schema_name $databases") || exit
	printf '%s\n' '-- gitswarm mysql dump' 'SET NAMES utf8mb4;'
	if [ "$user" = root ]; then
		dump_accounts && grants=$(dump_grants) || exit
		# A view is checked with the privileges of its definer, but a grant on a table needs the table.
		printf '%s\n' "$grants" | sed '/`\.`/d' || exit
	fi
	if [ -n "$names" ]; then
		set -- --single-transaction --routines --events --hex-blob --no-tablespaces
		case $("$dumper" --version) in *MariaDB*) ;; *) set -- "$@" --set-gtid-purged=OFF ;; esac
		# shellcheck disable=SC2086 # one name per line
		(set -f && IFS=$newline && run "$dumper" "$@" --databases -- $names) || exit
	fi
	[ "$user" != root ] || printf '%s\n' "$grants" | sed -n '/`\.`/p' || exit
	printf '%s\n' "SELECT '$end_of_dump';"
}

restore() {
	expect_header '-- gitswarm mysql dump'
	connect
	expect_volume "$(sql -e 'SELECT @@datadir')"
	clear_server || exit
	# These last until the restart. --hex-blob doubles the size of a row.
	[ "$user" != root ] || sql -e 'SET GLOBAL max_allowed_packet = 1073741824, GLOBAL log_bin_trust_function_creators = 1' || exit
	output=$(pipe unlogged_dump load) || exit
	expect_end "$output"
	[ "$user" != root ] || [ -z "$app_password" ] || keep_password
}

# clear_server removes what the entrypoint created, except for the account in MYSQL_USER.
clear_server() {
	generate "SELECT CONCAT('SET foreign_key_checks = 0; DROP DATABASE \`', REPLACE(schema_name, '\`', '\`\`'), '\`;') $databases" || return
	[ "$user" = root ] || return 0
	generate "SELECT CONCAT(/*M! IF(is_role = 'Y', 'DROP ROLE ', */ 'DROP USER ' /*M! ) */, $account, ';')
		$(accounts) AND User NOT IN ('PUBLIC', $(literal "$app_user"))"
}

# The binary log would double the disk usage.
unlogged_dump() {
	[ "$user" != root ] || echo 'SET sql_log_bin = 0;'
	cat
}

# The MariaDB client prints the failed statement, which can contain data and password hashes.
load() {
	{ errors=$(sql --binary-mode --comments 2>&1 >&5) && return; } 5>&1
	fail "$(printf '%s\n' "$errors" | tail -n 1)"
}

# keep_password makes the password in the Compose file valid again.
keep_password() {
	statements=$(sql <<SQL
SELECT CONCAT('ALTER USER ', $account, ' IDENTIFIED BY ', QUOTE($(literal "$app_password")), ';') FROM mysql.user WHERE User = $(literal "$app_user")
SQL
	) || return
	printf '%s\n' "SET sql_mode = ''; $statements" | load
}

query() {
	connect
	database=$(setting MARIADB_DATABASE MYSQL_DATABASE) || exit
	output=$(sql ${database:+"--database=$database"} -e "$1") || exit
	judge "$output"
}
