package envfile

import (
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

var credentialFile = lazyregexp.New(`(^|[^a-z])(` +
	`(api|private|priv|auth|access|master|ssh)?(keys?|tokens?)|key(file|store|tab|ring)|secrets?|private|pass(words?|wd|phrase)?|` +
	`htpasswd|pgpass|netrc|npmrc|credentials?|creds|service.?account|kubeconfig|id_(rsa|ecdsa|ed25519)|acme\.json|` +
	`certs|certificates|ssl|tls|ssh|pem|p8|p12|pfx|jks|ovpn|env)([^a-z]|$)`)

// SensitiveFile reports whether a path looks like that of a key, a token or another credential, or of a
// directory that usually holds some.
func SensitiveFile(name string) bool { return credentialFile.MatchString(strings.ToLower(name)) }
