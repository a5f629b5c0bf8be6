# Copies the output of mysqldump, and renames a database and a definer in it. It splits definitions into
# tokens, so that strings and comments stay as they are. Rows are copied without being looked at.
#
# OLD_DATABASE, NEW_DATABASE  the old name may be *: the first database that is not a line of KEEP
# OLD_USER, NEW_USER          the old name may be *: every definer, which then gets the host %

BEGIN {
	old = ENVIRON["OLD_DATABASE"]; new = ENVIRON["NEW_DATABASE"]
	old_user = ENVIRON["OLD_USER"]; new_user = ENVIRON["NEW_USER"]
	delimiter = ";"
}

rows || statement == "" && delimiter == ";" && /^INSERT INTO / {
	print
	rows = substr($0, length($0)) != ";"
	next
}

statement == "" && /^(--|$|\/\*M!999999|DELIMITER )/ {
	if ($1 == "DELIMITER") delimiter = $2
	print
	next
}

{
	statement = statement $0 "\n"
	if ($0 ~ (delimiter "[ \t]*$") && tokenize(statement)) {
		rename_database()
		rename_qualifiers()
		rename_definer()
		for (i = 1; i <= count; i++) printf "%s%s", space[i], token[i]
		printf "%s", space[count + 1]
		statement = ""
	}
}

END { printf "%s", statement }

# tokenize fills token, and space with the blanks and comments before each. It fails within a string.
function tokenize(text,    size, blank) {
	split("", token); split("", space)
	for (count = 0; text != ""; text = substr(text, size + 1)) {
		blank = 1
		if (match(text, /^([ \t\r\n]+|(#|--[ \t])[^\n]*|\/\*M?![0-9]*|\*\/)/)) size = RLENGTH
		else if (substr(text, 1, 2) == "/*") size = index(text, "*/") ? index(text, "*/") + 1 : 0
		else {
			blank = 0
			if (text ~ /^['"`]/) size = quoted(text)
			else size = match(text, /^[^ \t\r\n!"#%&'()*+,.\/:;<=>?@^`{|}~-]+/) ? RLENGTH : 1
		}
		if (!size) return 0
		if (blank) space[count + 1] = space[count + 1] substr(text, 1, size)
		else token[++count] = substr(text, 1, size)
	}
	return 1
}

# quoted returns the length of the string or identifier that begins the text, or 0 if it does not end.
function quoted(text,    mark, at, c) {
	mark = substr(text, 1, 1)
	for (at = 2; (c = substr(text, at, 1)) != ""; at++) {
		if (c == "\\" && mark != "`" || c == mark && substr(text, at + 1, 1) == mark) at++
		else if (c == mark) return at
	}
	return 0
}

function name(text,    mark) {
	if (text !~ /^["`]/) return text
	mark = substr(text, 1, 1)
	text = substr(text, 2, length(text) - 2)
	gsub(mark mark, mark, text)
	return text
}

function identifier(text) {
	gsub(/`/, "``", text)
	return "`" text "`"
}

function rename_database(    at, found) {
	if (token[1] != "USE" && token[2] != "DATABASE") return
	for (at = 2; at < count && token[at] !~ /^`/; at++) {}
	found = name(token[at])
	if (found == new && renamed) {
		print "the backup has both databases " old " and " new "; set MYSQL_DATABASE to " old >"/dev/stderr"
		exit 1
	}
	if (found == new) old = ""
	if (old == "*" && !index("\n" ENVIRON["KEEP"] "\n", "\n" found "\n")) old = found
	if (found == old) { token[at] = identifier(new); renamed = 1 }
}

# In shop.item, shop is a database, unless the statement also has a table or an alias of that name.
# Then it is one only where a column cannot be meant.
function rename_qualifiers(    at, before, clause, shadowed, table) {
	if (old == "" || old == "*" || old == new) return
	for (at = 1; at <= count; at++) if (name(token[at]) == old && token[at + 1] !~ /^[.@]$/) shadowed = 1
	for (at = 1; at <= count; at++) {
		if (name(token[at]) == old && token[at + 1] == "." && token[at - 1] !~ /^[.@]$/) {
			table = before ~ /^(FROM|JOIN|STRAIGHT_JOIN|INTO|UPDATE|TABLE|TRUNCATE|EXISTS|CALL|REFERENCES|TRIGGER|NEXTVAL|FOR)$/ ||
				before == "," && clause ~ /^(FROM|JOIN|UPDATE)$/ || before == "ON" && toupper(token[at - 2]) ~ /^(INSERT|UPDATE|DELETE)$/
			if (!shadowed || table || token[at + 3] ~ /^[.(]$/) token[at] = identifier(new)
		}
		if (token[at] != "(") before = toupper(token[at])
		if (before ~ /^(SELECT|FROM|JOIN|UPDATE|ON|WHERE|SET|BY|HAVING|INTO|;|\))$/) clause = before
	}
}

# The clause is among the first tokens of a definition: DEFINER = user @ host.
function rename_definer(    at) {
	for (at = 1; at <= 6 && token[at] != "DEFINER"; at++) {}
	if (new_user == "" || token[at] != "DEFINER" || token[at + 1] != "=" || token[at + 3] != "@") return
	if (old_user == "*" && name(token[at + 2]) != new_user) token[at + 4] = "`%`"
	if (old_user == "*" || name(token[at + 2]) == old_user) token[at + 2] = identifier(new_user)
}
