package envfile

import (
	"regexp"
	"strings"
)

var (
	credentialName = regexp.MustCompile(`PASSW(OR)?D|PASSPHRASE|SECRET|TOKEN|CREDENTIAL|(API|ACCESS|PRIVATE)KEY|(^|_)((DB)?PASS|PW|KEYS?|SALT|PIN|DSN)(_|$)|_PWD`)
	settingName    = regexp.MustCompile(`_(FILE|PATH|DIR|FOLDER|VOLUME|NAME|HOST|DOMAIN|PORT|IMAGE|TAG|VERSION|TTL|EXPIRY|TIMEOUT|LENGTH|ENABLED)$|(^|_)PUBLI(C|SHABLE)_`)
	credentialText = regexp.MustCompile(`://[^/@\s]*:[^@\s]+@|PRIVATE KEY-----`)
	boolean        = regexp.MustCompile(`^(?i:true|false|yes|no|on|off|0|1|)$`)
	number         = regexp.MustCompile(`^(\d{1,5}|v?\d{1,4}(\.\d{1,4}){1,2})$`)
)

// Sensitive reports whether a variable looks like a credential, such as DB_PASSWORD or a URL with a
// password. DB_PASSWORD_FILE does not.
func Sensitive(name, value string) bool {
	name = strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToUpper(name))
	named := credentialName.MatchString(name) && !settingName.MatchString(name)
	return named && !boolean.MatchString(value) || credentialText.MatchString(value)
}

// Trivial reports whether a variable is empty, a boolean, a small number or a version, and is not
// named like a credential.
func Trivial(name, value string) bool {
	return boolean.MatchString(value) || number.MatchString(value) && !Sensitive(name, value)
}
