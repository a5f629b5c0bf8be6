package githubapp

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/fakegithub"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTokensAreRenewedAndNeverSharedBetweenKeysOrRepositories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := fakegithub.NewApp(t, "team/stacks", "first")
		check := func(address string, credential swarm.Credential, want string) {
			t.Helper()
			repository, _ := url.Parse(address)
			c, err := Resolve(t.Context(), app, repository, credential)
			if got := fmt.Sprintf("%s:%s %v", c.Username, c.Password, err); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", address, got, want)
			}
		}
		const web = "https://github.com/team/stacks"
		check(web+".git", app.Credential, "x-access-token:first")
		app.Token = "second"
		check(web, app.Credential, ":first")
		check(web+"-other", app.Credential, "install the app")
		check(web, fakegithub.NewApp(t, "", "").Credential, "check the app ID")
		check("https://git.example.org/team/stacks", app.Credential, ":second")
		time.Sleep(30 * time.Minute)
		check(web, app.Credential, ":second")
	})
}

func TestRepositoryIsFollowedOnlyWithinItsAPI(t *testing.T) {
	app := fakegithub.NewApp(t, "team/stacks", "token")
	const api, issued, refused = "https://git.example.org/api/v3", "token <nil>", "use its new URL"
	for name, c := range map[string]struct{ location, want string }{
		"renamed":       {api + "/repositories/42/installation", issued},
		"by-name":       {"/api/v3/repos/team/stacks/installation", issued},
		"not-installed": {api + "/repositories/43/installation", "install the app"},
		"other-host":    {"https://other.example.org/api/v3/repositories/42/installation", refused},
		"without-tls":   {"http://git.example.org/api/v3/repositories/42/installation", refused},
		"login":         {api + "/login", refused},
		"loop":          {api + "/repos/former/loop/installation", refused},
	} {
		app.Redirects = map[string]string{"former/" + name: c.location}
		credential, err := Resolve(t.Context(), app, &url.URL{Scheme: "https", Host: "git.example.org", Path: "/former/" + name}, app.Credential)
		if got := fmt.Sprintf("%s %v", credential.Password, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestIncompleteAppsAreRejected(t *testing.T) {
	key := fakegithub.NewApp(t, "", "").Credential.GitHubAppKey
	for want, credential := range map[string]swarm.Credential{
		"<nil>":      {GitHubAppID: "1", GitHubAppKey: []byte("\ufeff" + strings.ReplaceAll(string(key), "\n", "\r\n"))},
		"needs both": {GitHubAppKey: key},
		"not both":   {GitHubAppID: "1", GitHubAppKey: key, Password: "token"},
		"App ID":     {GitHubAppID: "my app", GitHubAppKey: key},
		"not an RSA": {GitHubAppID: "1", GitHubAppKey: key[:200]},
	} {
		if got := fmt.Sprint(Validate(credential)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
