//go:build upgrades

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDocumentedStepsUpgradeThreeManagers(t *testing.T) {
	eachRelease(t, 3, func(c *cluster) {
		key := filepath.Join(c.Hosts[0].Dir, "key")
		must(c.t, os.WriteFile(key, []byte("a key that is long enough"), 0o600))
		c.run("backup", filepath.Join(c.Hosts[0].Dir, "cluster.gsb"), "--key-file", key)
		// This build's command asks a leader of the release.
		if text := c.run("logs", "shop/db", "canary/web", "--grep", "started"); !strings.Contains(text, "shop/db") || !strings.Contains(text, "canary/web") {
			c.t.Errorf("the logs of two services are %q", text)
		}
		c.run("upgrade", "--check")
		c.run("upgrade")
	}, (*cluster).writeToImplicitVolumes)
}

// Deployments must work with an old leader and an upgraded worker, and then with an upgraded leader
// and an old worker.
func TestMixedVersionsWithOneManager(t *testing.T) {
	eachRelease(t, 1, func(c *cluster) {
		for _, node := range []string{"n3", "n1"} {
			c.run("upgrade", "--node", node)
			c.deployCanary()
		}
		c.run("upgrade")
	})
}

// Deployments must work with the old leader n1 and an upgraded follower, and again after n1 has
// transferred leadership and only one old manager remains.
func TestMixedVersionsWithThreeManagers(t *testing.T) {
	eachRelease(t, 3, func(c *cluster) {
		for i, node := range []string{"n2", "n1"} {
			// Run the command on another node. An old leader allows only 3s for the restart of the
			// node that runs it.
			_, err := lab.Typed(c.t.Context())(c.Hosts[i], "upgrade", "--node", node)
			must(c.t, err)
			c.deployCanary()
		}
		c.run("upgrade")
	})
}

// eachRelease runs an upgrade scenario for each release. It forms a cluster of that release,
// installs this build, and calls the given function under load. Each extra prepares the release's
// cluster, and returns a check that runs last.
func eachRelease(t *testing.T, managers int, upgrade func(*cluster), extras ...func(*cluster) (check func())) {
	for release := range strings.FieldsSeq(*releases) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			c := newCluster(t, release, managers)
			var checks []func()
			for _, prepare := range extras {
				checks = append(checks, prepare(c))
			}
			var before []string
			c.eventually("shop runs four containers", func() error { // the last node may have joined late
				if before = c.shopContainers(); len(before) != 4 {
					return fmt.Errorf("it runs %v", before)
				}
				return nil
			})
			logged := c.run("logs", "canary/web", "--timestamps", "--no-prefix")
			func() {
				defer c.load()()
				c.install(filepath.Dir(shared.Bin))
				upgrade(c)
				c.expectThisBuild()
				c.expectResponses("http://" + c.Hosts[0].Address + viaServiceName)
				c.deployCanary() // the new build reads the repository, shop included
			}()
			if after := c.shopContainers(); !slices.Equal(after, before) {
				t.Fatalf("shop runs %v, want the same containers as before: %v", after, before)
			}
			c.expectControlOfOldContainers(before)
			c.expectOldLogs(logged)
			for _, check := range checks {
				check()
			}
		})
	}
}

func (c *cluster) expectThisBuild() {
	for _, h := range c.Hosts {
		running, err := os.Stat(fmt.Sprintf("/proc/%d/exe", h.PID()))
		must(c.t, err)
		installed, err := os.Stat(filepath.Join(h.Dir, "bin", "gitswarm"))
		must(c.t, err)
		if !os.SameFile(running, installed) {
			c.t.Errorf("%s does not run the installed binary", h.Name)
		}
	}
	var versions struct{ Client, Daemon api.Version }
	must(c.t, json.Unmarshal([]byte(c.run("version", "-o", "json")), &versions))
	if versions.Client.Level != swarm.Level || versions.Daemon.Level != swarm.Level {
		c.t.Errorf("gitswarm version reports %+v, want level %d", versions, swarm.Level)
	}
}

// expectControlOfOldContainers runs commands that use the old release's shims. It also runs a
// command that works only after every manager has reported its new data level.
func (c *cluster) expectControlOfOldContainers(before []string) {
	for want, args := range map[string][]string{
		"started v1": {"logs", "shop/db"},
		"hunter2":    {"exec", "shop/web", "--", "/app", "cat", "/run/secrets/password"},
		"page":       {"run", "shop/web", "--", "cat", "/page"},
	} {
		if text := c.run(args...); !strings.Contains(text, want) {
			c.t.Errorf("gitswarm %s printed %q, want %q", args[0], text, want)
		}
	}
	c.run("restart", "shop/web")
	c.eventually("web's three containers are replaced", func() error {
		now := c.shopContainers()
		added := slices.DeleteFunc(slices.Clone(now), func(id string) bool { return slices.Contains(before, id) })
		if len(now) != 4 || len(added) != 3 {
			return fmt.Errorf("shop runs %v", now)
		}
		return nil
	})
}

// expectOldLogs looks for the lines that canary wrote before the upgrade. Its containers have been
// replaced since, and renaming the service makes the nodes remove those that they retain.
func (c *cluster) expectOldLogs(logged string) {
	if !strings.Contains(logged, "started release-1") {
		c.t.Fatalf("canary logged %q before the upgrade", logged)
	}
	expect := func(target string) {
		now := c.run("logs", target, "--timestamps", "--no-prefix")
		for line := range strings.Lines(logged) {
			if !strings.Contains(now, line) {
				c.t.Errorf("the log of %s lacks %q:\n%s", target, line, now)
			}
		}
	}
	expect("canary/web")

	compose := fmt.Sprintf(canary, c.Registry, fmt.Sprint("release-", c.commits))
	must(c.t, c.repo.Write(map[string]string{"canary/compose.yaml": strings.NewReplacer("web:", "front:", "8090", "8091").Replace(compose)}))
	commit, err := c.repo.Push("canary: rename web")
	must(c.t, err)
	c.run("status", "--wait", "--revision", commit, "--timeout", "3m")
	c.eventually("the nodes have removed web's containers", func() error {
		var all []string
		for _, h := range c.Hosts {
			dirs, _ := filepath.Glob(filepath.Join(h.Dir, "data", "tasks", "canary-*")) // the pattern is valid
			all = append(all, dirs...)
		}
		if len(all) == 0 || strings.Contains(strings.Join(all, " "), "canary-web-") {
			return fmt.Errorf("the containers are %v", all)
		}
		return nil
	})
	expect("canary/web")
	expect("canary/front")
}
