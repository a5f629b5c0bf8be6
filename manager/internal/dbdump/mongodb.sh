# shellcheck shell=sh disable=SC2154,SC2034 # common.sh precedes this file

read_settings() {
	shell=$(program mongosh mongo) || exit
	GITSWARM_USER=$(setting MONGO_INITDB_ROOT_USERNAME) && GITSWARM_PASSWORD=$(setting MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD) &&
		GITSWARM_DATABASE=$(setting MONGO_INITDB_DATABASE MONGODB_DATABASE) || exit
	if [ -z "$GITSWARM_USER" ] && [ -n "$GITSWARM_PASSWORD" ]; then # Bitnami
		GITSWARM_USER=$(setting MONGODB_ROOT_USER) || exit
		GITSWARM_USER=${GITSWARM_USER:-root}
	fi
	export GITSWARM_USER GITSWARM_PASSWORD GITSWARM_DATABASE
}

connect() {
	read_settings
	await ready
}

ready() {
	find_server mongod || return
	case $args in *docker-entrypoint-temp-mongod.pid*) return 1 ;; esac
	port=$(option --port) config=$(option --config)$(option -f)
	[ -n "$port" ] || [ ! -r "$config" ] || port=$(sed -n 's/^\([^#]*[ {,]\)\{0,1\}port *[:=] *\([0-9]*\).*/\2/p' "$config")
	port=${port:-27017}
	error=$(js 'print("ready")' 2>&1) && return
	case $error in *'Authentication failed'*) fail "authentication failed; check MONGO_INITDB_ROOT_USERNAME and MONGO_INITDB_ROOT_PASSWORD, or Bitnami's MONGODB_ROOT_USER and MONGODB_ROOT_PASSWORD" ;; esac
	return 1
}

read_env="function env(name) { return typeof process == 'undefined' ? _getEnv(name) : process.env[name] }"
login="$read_env
	if (env('GITSWARM_USER') && !db.getSiblingDB('admin').auth(env('GITSWARM_USER'), env('GITSWARM_PASSWORD'))) quit(1);"

# js CODE: runs the code in mongosh or the older mongo shell, and prints its last line of output.
js() {
	printed=$("$shell" --quiet --norc --host 127.0.0.1 --port "$port" --eval "
		$login
		function run(database, command) {
			var reply = db.getSiblingDB(database).runCommand(command);
			if (!reply.ok) throw new Error(reply.errmsg);
			return reply;
		}
		$1" </dev/null) || fail "$printed"
	printf %s "${printed##*"$newline"}"
}

# tool PROGRAM ARG...: runs mongodump or mongorestore, with the password in a configuration file.
tool() {
	[ -z "$GITSWARM_USER" ] || set -- "$@" --username "$GITSWARM_USER" --authenticationDatabase admin --config /dev/fd/5
	"$@" --host 127.0.0.1 --port "$port" --archive 5<<YAML
password: '$(printf %s "$GITSWARM_PASSWORD" | sed "s/'/''/g")'
YAML
}

# The header names the member's address if the server is in a replica set. Only then is there an
# oplog, which makes the dump consistent across collections. The database and the root user follow,
# after tabs.
dump() {
	connect
	member=$(js 'print(" " + (run("admin", {isMaster: 1}).me || ""))') || exit
	member=${member# }
	printf '%s\n' "gitswarm mongodb dump $member	$GITSWARM_DATABASE	$GITSWARM_USER"
	tool mongodump ${member:+--oplog}
}

check() {
	connect
	[ "$(js 'print(!run("admin", {isMaster: 1}).me)')" = false ] ||
		echo "the server is standalone, so writes during the dump may be in one collection and not in another; run it with --replSet, or back up the files instead"
}

restore() {
	expect_header 'gitswarm mongodb dump '
	case $header in *'	'*'	'*)
		source_user=${header##*'	'} header=${header%'	'*}
		source_database=${header#*'	'} header=${header%%'	'*}
		;;
	esac
	export GITSWARM_MEMBER="${header:-}"
	connect
	expect_volume "$(js 'print((run("admin", {getCmdLineOpts: 1}).parsed.storage || {}).dbPath || "/data/db")')"
	become_primary
	initial_databases=$(list_databases) && clear_server >/dev/null || exit
	# Without --drop, an existing user is left as it is, so the password in the Compose file stays valid.
	{ log=$(tool mongorestore --stopOnError --bypassDocumentValidation ${header:+--oplogReplay} 2>&1) && cat >/dev/null; } ||
		fail "$(printf '%s\n' "$log" | sed '/document(s) restored successfully/d' | tail -n 1)"
	adopt
}

# A replica set's configuration is not part of a dump, and an empty member accepts no writes.
become_primary() {
	js "if (run('admin', {isMaster: 1}).isreplicaset) {
		var options = run('admin', {getCmdLineOpts: 1}).parsed.replication;
		var member = {_id: 0, host: env('GITSWARM_MEMBER') || 'localhost:$port'};
		try {
			run('admin', {replSetInitiate: {_id: (options.replSet || options.replSetName).split('/')[0], members: [member]}});
		} catch (e) {
			if (!/already initialized/.test(e.message)) throw e; // a health check may initiate the set too
		}
	}
	print('')" >/dev/null || exit
	await primary
}

primary() { [ "$(js 'print(run("admin", {isMaster: 1}).ismaster)')" = true ]; }

# clear_server removes what the entrypoint created, except for the root user.
clear_server() {
	js "var admin = db.getSiblingDB('admin');
	for (var user of admin.getCollection('system.users').find().toArray()) {
		if (user.db != 'admin' || user.user != env('GITSWARM_USER')) run(user.db, {dropUser: user.user});
	}
	for (var role of admin.getCollection('system.roles').find().toArray()) run(role.db, {dropRole: role.role});
	for (var database of run('admin', {listDatabases: 1}).databases) {
		if (!['admin', 'config', 'local'].includes(database.name)) run(database.name, {dropDatabase: 1});
	}
	print('')"
}

query() {
	connect
	output=$(js "db = db.getSiblingDB(env('GITSWARM_DATABASE') || 'test');
	var result = (${1%;}
	);
	if (result && result.hasNext) result = result.hasNext() ? [result.next()] : [];
	if (Array.isArray(result)) result = result.length ? result[0] : '';
	if (result && result.toNumber) result = result.toNumber();
	print(result === undefined ? 'null' : typeof result == 'object' ? JSON.stringify(result) : String(result))") || exit
	judge "$output"
}

client() {
	connect
	exec "$shell" --quiet --host 127.0.0.1 --port "$port" --shell --eval "$login" "${GITSWARM_DATABASE:-test}"
}
