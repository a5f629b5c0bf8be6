package dockerconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const helperScript = `#!/bin/sh
[ "$1" = get ] || exit 2
echo run >> "$0.runs"
case $(cat) in
1.dkr.ecr.eu-west-1.amazonaws.com) echo '{"ServerURL": "x", "Username": "AWS", "Secret": "ecr"}';;
https://index.docker.io/v1/) echo '{"Username": "<token>", "Secret": "hub"}';;
broken.example) echo 'no role is attached' >&2; exit 1;;
crashed.example) echo '{"Username": "a", "Secret": "hunter2"}'; exit 1;;
garbled.example) echo hunter2;;
*) echo 'credentials not found in native keychain'; exit 1;;
esac
`

func TestLookupPrefersHelpersOverAuths(t *testing.T) {
	script := filepath.Join(t.TempDir(), "docker-credential-test")
	if err := os.WriteFile(script, []byte(helperScript), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Dir(script)+":"+os.Getenv("PATH"))
	file, err := parse([]byte(`{
		"credsStore": "test",
		"credHelpers": {"gcr.io": "absent", "plain.example": "", "path.example": "../sh"},
		"auths": {"1.dkr.ecr.eu-west-1.amazonaws.com": {"auth": "b2xkOm9sZA=="}, "ghcr.io": {"username": "u", "password": "p"},
			"gcr.io": {"identitytoken": "tok"}, "plain.example": {"auth": "YTpi"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		for host, want := range map[string]struct {
			Credential
			err string
		}{
			"1.dkr.ecr.eu-west-1.amazonaws.com": {Credential{"AWS", "ecr"}, ""},

			"registry-1.docker.io": {Credential{"", "hub"}, ""},
			"ghcr.io":              {Credential{"u", "p"}, ""},
			"quay.io":              {},
			"plain.example":        {Credential{"a", "b"}, ""},
			"gcr.io":               {Credential{"", "tok"}, "docker-credential-absent is not in the daemon's PATH"},
			"broken.example":       {err: "no role is attached"},
			"crashed.example":      {err: "exit status 1"},
			"garbled.example":      {err: "JSON"},
			"path.example":         {err: "is a path"},
		} {
			got, err := file.Lookup(t.Context(), host)
			if got != want.Credential || (err != nil) != (want.err != "") {
				t.Errorf("%s: %+v, %v; want %+v", host, got, err, want)
			}
			if err != nil && (!strings.Contains(err.Error(), want.err) || strings.Contains(err.Error(), "hunter2")) {
				t.Errorf("%s: %v, want %q and no secret", host, err, want.err)
			}
		}
	}
	if runs, _ := os.ReadFile(script + ".runs"); strings.Count(string(runs), "run") != 7 {
		t.Errorf("the helper ran %d times for 7 registries", strings.Count(string(runs), "run"))
	}
}
