package sshconn

import (
	"strings"
	"testing"
)

func TestAddressBecomesSSHArguments(t *testing.T) {
	for address, want := range map[string]string{
		"ssh://prod":                     " prod gitswarm dial-stdio",
		"SSH://ana@m1:2222/":             " -p 2222 ana@m1 gitswarm dial-stdio",
		"ssh://ana@corp@[2001:db8::1]":   " ana@corp@2001:db8::1 gitswarm dial-stdio",
		"ssh://m1/srv/run/gitswarm.sock": " m1 gitswarm dial-stdio /srv/run/gitswarm.sock",
	} {
		parsed, err := Parse(address)
		if got := strings.Join(parsed.command().Args, " "); err != nil || !strings.HasSuffix(got, want) {
			t.Errorf("%s: %q, %v", address, got, err)
		}
	}
}

func TestInvalidAddressesAreRefused(t *testing.T) {
	for _, address := range []string{"", "-v", "-v@m1", "m1:0", "m1:65536", "m1/a;b", "m1/a%20b", "m1/a%0A", "m1?x=1", "ana:hunter2@m1"} {
		if _, err := Parse("ssh://" + address); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
