# shellcheck shell=sh disable=SC2154 # the script of the type precedes this file

# scrub runs between a mask and the dump of its result. Other databases keep their tables, because the application
# may expect them. Its output could quote rows, so it is discarded.
scrub() {
	connect
	kind=$0
	[ "$kind" != mariadb ] || kind=mysql
	("scrub_$kind") >/dev/null 2>&1 || fail '@##'
}

is_seen() {
	case "$newline$GITSWARM_SEEN$newline" in *"$newline$1$newline"*) return 0 ;; esac
	return 1
}

# The dump leaves out the passwords of roles.
scrub_postgres() {
	export PGOPTIONS="$PGOPTIONS $restore_options"
	if is_app_user; then
		each_database "datdba = (SELECT oid FROM pg_roles WHERE rolname = current_user)" scrub_postgres_database
	else
		PGOPTIONS="$PGOPTIONS -c session_replication_role=replica" # no trigger copies the rows
		each_database true scrub_postgres_database
	fi
}

scrub_postgres_database() {
	sql <<'SQL' || return
SELECT format('DROP USER MAPPING FOR %s SERVER %I', CASE umuser WHEN 0 THEN 'PUBLIC' ELSE quote_ident(usename) END, srvname)
	FROM pg_user_mappings WHERE umoptions IS NOT NULL \gexec
SELECT format('ALTER SERVER %I OPTIONS (DROP %I)', srvname, option_name) FROM pg_foreign_server, pg_options_to_table(srvoptions)
	WHERE pg_has_role(srvowner, 'usage') AND option_name ~* 'pass|pwd|secret|token|key' \gexec
SQL
	[ "$PGDATABASE" = "$database" ] || is_seen "$PGDATABASE" || sql <<'SQL'
SELECT 'TRUNCATE ' || string_agg(oid::regclass::text, ', ') || ' CASCADE' FROM pg_class c
	WHERE oid >= 16384 AND relkind IN ('r', 'p') AND relpersistence <> 't'
	AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e') HAVING count(*) > 0 \gexec
SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata;
SQL
}

# Unlike TRUNCATE, DELETE works for a system-versioned table, whose history the dump leaves out.
scrub_mysql() {
	names=$(dumped_databases) || return
	while IFS= read -r name <&6; do
		[ -z "$name" ] || [ "$name" = "$database" ] || is_seen "$name" || {
			statements=$(sql -e "SELECT CONCAT(IF(table_type = 'BASE TABLE', 'TRUNCATE', 'DELETE FROM'), ' \`', REPLACE(table_name, '\`', '\`\`'), '\`;')
				FROM information_schema.tables WHERE table_schema = $(literal "$name") AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')") &&
				printf '%s\n' 'SET foreign_key_checks = 0;' "$statements" | sql "--database=$name"
		} || return
	done 6<<NAMES
$names
NAMES
	[ "$user" != "$root" ] || generate "SELECT CONCAT('ALTER USER ', QUOTE(User), '@', QUOTE(Host), ' IDENTIFIED BY ''a1-$GITSWARM_RANDOM'';')
		FROM mysql.user WHERE authentication_string <> '' AND User NOT LIKE 'mysql.%'
		AND User NOT IN ('mariadb.sys', 'mysql', 'healthcheck') AND HEX(User) NOT IN (HEX($(literal "$root")), HEX($(literal "$app_user")))"
}

# The dump leaves out the ACL file.
scrub_redis() {
	for number in $(cli INFO keyspace | sed -n 's/^db\([0-9]*\):.*/\1/p'); do
		[ "$number" = 0 ] || is_seen "$number" || [ "$(cli -n "$number" FLUSHDB)" = OK ] || return
	done
}

scrub_mongodb() {
	js "var seen = ['admin', 'config', 'local', env('GITSWARM_DATABASE') || 'test'].concat((env('GITSWARM_SEEN') || '').split('\\n'));
	run('admin', {listDatabases: 1}).databases.filter(d => !seen.includes(d.name)).forEach(d =>
		db.getSiblingDB(d.name).getCollectionInfos().filter(c => c.type != 'view' && !c.name.startsWith('system.')).forEach(c =>
			db.getSiblingDB(d.name).getCollection(c.name).deleteMany({})));
	run('admin', {usersInfo: {forAllDBs: true}}).users.filter(u => u.db != '\$external' && u._id != 'admin.' + env('GITSWARM_USER')).forEach(u =>
		run(u.db, {updateUser: u.user, pwd: env('GITSWARM_RANDOM')}));"
}
