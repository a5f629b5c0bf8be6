//go:build browser

package browser

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/operator"
	"github.com/gitswarm/gitswarm/internal/kv/server"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// clusterWithKeys has a stack whose keyspace, in a real store, has a lock, markup and 5,000 more keys.
func clusterWithKeys(t *testing.T) *fakecluster.Cluster {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	keyring, err := seal.Create(filepath.Join(dir, "keys"))
	must(err)
	state, err := store.Open(store.Config{Dir: filepath.Join(dir, "raft"), Node: "n1", Keyring: keyring})
	must(err)
	t.Cleanup(func() { must(state.Close()) })
	for _, c := range []store.Command{
		{PutSource: &swarm.Source{ID: "apps", URL: "/stacks.git"}},
		{AcceptStacks: &store.AcceptStacks{Source: "apps", Stacks: []store.AcceptStack{{Name: "shop", Head: swarm.Rendered{Content: "sha256:shop"}}}}},
	} {
		c.At = time.Now()
		_, err := state.Propose(t.Context(), c)
		must(err)
	}

	session := kv.Session{ID: "8f1c2a90-3b7e-4d15-9a60-5e2f7c41d0b3", Task: "shop/db.2.k3f9", Node: "w1"}
	ops := []kv.Op{
		{Verb: kv.OpSet, Key: "app/" + hostileText + "\u202e", Value: []byte("x")},
		{Verb: kv.OpSet, Key: "config/banner", Value: []byte("hunter2 " + hostileText + "\x1b")},
		{Verb: kv.OpSet, Key: "config/logo", Value: []byte("\x89PNG\xff")},
		{Verb: kv.OpSet, Key: "config/terms", Value: []byte(strings.Repeat("long ", 100_000))},
		{Verb: kv.OpLock, Key: "service/leader", Session: session.ID},
	}
	for i := range 5000 {
		ops = append(ops, kv.Op{Verb: kv.OpSet, Key: fmt.Sprintf("jobs/%04d", i)})
	}
	_, err = state.WriteKV(t.Context(), state.LeaderTerm(), []kv.Write{{Stack: "shop", Create: &session}, {Stack: "shop", Ops: ops}})
	must(err)

	c := fakecluster.New(4)
	c.Run("shop", fakecluster.Commit{ID: "6666666", Services: []fakecluster.Service{{Name: "db", Image: "db:1", Replicas: 3}}}, time.Hour)
	c.KV = operator.New(state, server.New(state, slog.New(slog.DiscardHandler)))
	return c
}

func TestKeysTabShowsLocksAndOnlyOperatorsSeeValues(t *testing.T) {
	v := visit(t, clusterWithKeys(t))
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.show("stacks/shop", "Keys")
	v.click("Keys")
	v.waitText("Showing the first 200 of 5,005 keys.")
	v.waitText("of 16.0MiB")
	v.waitText(hostileText + `\u{202e}`)
	v.expectNone("keys", "main img, a[href^=javascript], [role=alert], tbody tr:nth-child(201)")
	v.screenshot("keys")

	v.do(chromedp.SendKeys("[name=prefix]", "config/"))
	v.wait(stepTimeout, `document.querySelectorAll("tbody tr").length === 3`)
	v.checkAccessibility("keys")
	for key, text := range map[string]string{
		"banner": "hunter2 " + hostileText + `\u{1b}`, "logo": "The value is binary.", "terms": "Showing the first 20,000 characters.",
	} {
		v.click("Show the value of config/" + key)
		v.waitText(text)
		v.expectNone(key, "main img, a[href^=javascript]")
		if key == "terms" {
			v.checkAccessibility("value")
			v.screenshot("keys-value")
		}
		v.click("Close")
		v.wait(stepTimeout, `!document.querySelector(".keys dialog")`)
	}
	v.show("events", "get-key key=config/banner by ana")

	v.click("Log out")
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.show("stacks/shop/keys", "jobs/0000")
	v.do(chromedp.Click(chromedp.CSS("[name=locked]")))
	v.waitText("shop/db.2.k3f9 on w1")
	v.waitText("Reading a value requires the operator role.")
	v.expectNone("keys", ".keys button, tbody tr:nth-child(2)")
	v.checkAccessibility("locks")
}
