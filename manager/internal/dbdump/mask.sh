# shellcheck shell=sh disable=SC2154 # the script of the type precedes this file

end_of_mask=gitswarm-end-of-mask

# mask runs the script on standard input. A client's exit code proves little, so the script is followed by
# a statement that prints end_of_mask unless a transaction is open, and no line of output may be an error.
# The output can quote rows, so only an error's line number and code leave the container.
mask() {
	connect
	kind=$0
	[ "$kind" != mariadb ] || kind=mysql
	result=$({ "mask_$kind" 2>&1 || echo failed; } | LC_ALL=C sed -n \
		-e 's/^psql:<stdin>:\([0-9]*\): ERROR:  \([0-9A-Z]\{5\}\)$/@\1#\2#/' \
		-e 's/^psql:<stdin>:\([0-9]*\): error: .*/@\1##/' \
		-e 's/^ERROR 1568 .*/uncommitted/p' \
		-e 's/^ERROR \([0-9]*\) *\(([0-9A-Z]*) \)\{0,1\}at line \([0-9]*\).*/@\3#\1#/' \
		-e 's/^[ 0-9)#~]*(error) \([A-Z]*\).*/@#\1#/' -e 's/^Invalid argument(s)$/@##/' -e 's/^Error: .*/@##/' \
		-e '/^@[0-9]*#[0-9A-Z]*#$/{p;d;}' -e "s/^\"$end_of_mask\"\$/$end_of_mask/" -e '$p')
	case ${result%%"$newline"*} in
	"$end_of_mask") ;;
	@*'#'*'#') fail "${result%%"$newline"*}" ;;
	*) fail '@#END#' ;;
	esac
}

# followed_by LINE...: copies standard input, and then prints the lines.
followed_by() { cat && printf '\n' && printf '%s\n' "$@"; }

mask_postgres() {
	export PGDATABASE="$database" PGOPTIONS="$PGOPTIONS $restore_options"
	is_app_user || PGOPTIONS="$PGOPTIONS -c lc_messages=C -c log_min_messages=panic" # the server's log would quote rows too
	followed_by '\set AUTOCOMMIT on' ';' \
		"SELECT now() = statement_timestamp() AND :'LAST_ERROR_SQLSTATE' = '00000' AS gitswarm_done \\gset" \
		'\if :gitswarm_done' "\\echo $end_of_mask" '\endif' | sql --set VERBOSITY=sqlstate --output /dev/null --file -
}

# SET TRANSACTION fails with error 1568 in a transaction.
mask_mysql() {
	followed_by ';' 'SET TRANSACTION READ WRITE;' "SELECT '$end_of_mask' LIMIT 1;" |
		batch --unbuffered --skip-reconnect ${database:+"--database=$database"}
}

# After MULTI, the reply is QUEUED.
mask_redis() { followed_by "ECHO $end_of_mask" | cli --no-raw; }

# The shell stops at an error in --eval, but not in its standard input.
mask_mongodb() {
	script=$(cat) && await primary || return
	(js "db = db.getSiblingDB(env('GITSWARM_DATABASE') || 'test');
	run('admin', {profile: 0, slowms: 2147483647}); // the log of slow operations would quote documents
	try {
		{ $script
		}
		print('\\n' + (Number(run('admin', {serverStatus: 1}).transactions.currentOpen) ? 'uncommitted' : '$end_of_mask'));
	} catch (e) {
		print('\\n@#' + (Number(e && e.code) || '') + '#');
	}") && echo
}
