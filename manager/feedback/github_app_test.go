package feedback

import (
	"context"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/fakegithub"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

type credentialBlob swarm.Credential

func (c credentialBlob) Get(context.Context, swarm.Digest) ([]byte, error) { return codec.Encode(c) }

func TestForgeClientUsesTheSourcesGitHubApp(t *testing.T) {
	app := fakegithub.NewApp(t, "team/stacks", "installation-token")
	config := Config{Client: app, Blobs: credentialBlob(app.Credential)}
	client, err := config.repository(t.Context(), swarm.Source{URL: "git@github.com:team/stacks.git", Credential: "app"}, "commit_status", "", "")
	if err != nil || client.Token != app.Token {
		t.Errorf("got %+v, %v; want the app's token", client, err)
	}
}
