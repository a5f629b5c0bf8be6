# shellcheck shell=sh disable=SC2154,SC2034 # shares its variables with the other scripts
# Gives a restored MongoDB server the destination's database name and root user.

# A database's name cannot contain a slash.
list_databases() {
	names=$(js "print('/' + run('admin', {listDatabases: 1}).databases.map(d => d.name).filter(n => !['admin', 'config', 'local'].includes(n)).join('/'))") || return
	printf '%s\n' "${names#/}" | tr / '\n'
}

has_tables() { true; } # a database exists only while it has collections

# The image creates no database, so MONGO_INITDB_DATABASE may name one that has never existed.
adopt() {
	database=$GITSWARM_DATABASE database_is_set=$GITSWARM_DATABASE source=''
	present=$(list_databases) || return
	if [ -n "$source_database" ]; then
		[ -z "$database" ] || lacks "$present" "$source_database" || find_source MONGO_INITDB_DATABASE
	elif [ -n "$foreign" ] && [ -n "$database" ] && [ -n "$present" ]; then
		find_source MONGO_INITDB_DATABASE
	fi
	[ -z "$source" ] || (export GITSWARM_SOURCE="$source" && rename_database) || return
	[ -z "$GITSWARM_USER" ] || (export GITSWARM_SOURCE="$source_user" && drop_source_root) || return
	expect_initial database "$initial_databases" "$(list_databases)"
}

# The commands for users and roles cannot move them, because they need the password.
rename_database() {
	js "var from = env('GITSWARM_SOURCE'), to = env('GITSWARM_DATABASE');
	for (var c of db.getSiblingDB(from).getCollectionInfos()) {
		if (c.type == 'timeseries') throw new Error('time series ' + c.name + ' cannot move to another database; set MONGO_INITDB_DATABASE to ' + from);
		if (c.type == 'view') run(to, Object.assign({create: c.name}, c.options));
		else if (c.name == 'system.js') db.getSiblingDB(from).getCollection(c.name).find().forEach(f => run(to, {insert: c.name, documents: [f]}));
		else if (!c.name.startsWith('system.')) run('admin', {renameCollection: from + '.' + c.name, to: to + '.' + c.name});
	}
	run(from, {dropDatabase: 1});
	for (var name of ['system.users', 'system.roles']) {
		var accounts = db.getSiblingDB('admin').getCollection(name);
		for (var account of accounts.find().toArray()) {
			var named = [account].concat(account.roles, (account.privileges || []).map(p => p.resource)).filter(part => part.db == from);
			if (!named.length) continue;
			accounts.deleteOne({_id: account._id});
			named.forEach(part => part.db = to);
			account._id = account.db + '.' + (account.user || account.role);
			accounts.insertOne(account);
		}
	}
	print('')" >/dev/null
}

# If the backup does not name the source's root user, it is the only other one.
drop_source_root() {
	js "var others = run('admin', {usersInfo: 1}).users.filter(u => u.user != env('GITSWARM_USER') && u.roles.some(r => r.role == 'root')).map(u => u.user);
	var source = env('GITSWARM_SOURCE') || (env('GITSWARM_FOREIGN') && others.length == 1 ? others[0] : '');
	if (others.includes(source)) run('admin', {dropUser: source});
	print('')" >/dev/null
}

# find_files OPTION...: sets data, given the options of the service's command.
find_files() {
	args=$(printf '%s\n' "$@")
	data=$(option --dbpath)
	[ -n "$data" ] || data=${BITNAMI_APP_NAME:+/bitnami/mongodb}/data/db
}

files_owner() {
	find_files "$@"
	print_owner "$data" WiredTiger
}

# adopt_files OPTION...: works on the files of another server, whose passwords are unknown. It runs as
# their owner, and starts a server of its own without access control, on the loopback address.
adopt_files() {
	find_files "$@"
	read_settings
	port=27017 log=$data/gitswarm_restore.log
	mongod --dbpath "$data" --port $port --bind_ip 127.0.0.1 --nounixsocket --setParameter ttlMonitorEnabled=false </dev/null >"$log" 2>&1 &
	server=$!
	login=$read_env
	until (js 'print("")') >/dev/null 2>&1; do
		kill -0 $server 2>/dev/null || fail "$(grep -m 1 '"s":"[EF]"' "$log" || tail -n 1 "$log")"
		nap
	done
	adopt || exit
	[ -z "$GITSWARM_USER" ] || js "var exists = run('admin', {usersInfo: env('GITSWARM_USER')}).users.length;
		run('admin', {[exists ? 'updateUser' : 'createUser']: env('GITSWARM_USER'), pwd: env('GITSWARM_PASSWORD'), roles: ['root']});
		print('')" >/dev/null || exit
	kill $server && wait $server && rm "$log"
}
