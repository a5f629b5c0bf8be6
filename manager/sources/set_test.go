package sources

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTokenAndSSHKeyReplaceEachOther(t *testing.T) {
	old := swarm.Credential{Username: "ana", SSHKey: []byte("key"), KnownHosts: []byte("hosts")}
	if got := changedCredential(old, control.CredentialChange{Password: "token"}); got.Password != "token" || got.SSHKey != nil || got.Username != "ana" {
		t.Errorf("got %+v, want the token without the SSH key", got)
	}
	if got := changedCredential(swarm.Credential{Password: "token"}, control.CredentialChange{SSHKey: "key"}); got.Password != "" || string(got.SSHKey) != "key" {
		t.Errorf("got %+v, want the SSH key without the token", got)
	}
}

func TestTokenAndGitHubAppReplaceEachOther(t *testing.T) {
	app := changedCredential(swarm.Credential{Password: "token"}, control.CredentialChange{GitHubAppID: "1", GitHubAppKey: "old"})
	app = changedCredential(app, control.CredentialChange{GitHubAppKey: "new"})
	if app.Password != "" || app.GitHubAppID != "1" || string(app.GitHubAppKey) != "new" {
		t.Errorf("got %+v, want the app with its new key", app)
	}
	if got := changedCredential(app, control.CredentialChange{Password: "token"}); got.GitHubAppID != "" || got.GitHubAppKey != nil {
		t.Errorf("got %+v, want the token without the app", got)
	}
}
