package pullrequests

import (
	"context"
	"crypto/sha1" //nolint:gosec // the htpasswd format requires it
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/commitfiles"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

type names = []swarm.StackName

func TestApplyStartsPreviewWithRulesOfAcceptedCommit(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		credential, err := codec.Encode(swarm.Credential{Password: "token"})
		must(t, err)
		digest, err := h.Blobs.PutSecret(t.Context(), credential)
		must(t, err)
		h.propose(store.Command{PutSource: &swarm.Source{ID: "infra", Branch: "main", Credential: digest}})
		revision := h.commit("feature", files{"gitswarm.yaml": "previews: {host: \"{name}.evil.example\", open: true, ttl: 9d}\n"})

		order := control.PreviewOrder{Name: "pr-1", Ref: "feature", Images: map[string]string{"web": "web:built"}, Variables: files{"COLOR": "blue"}}
		login, err := h.ApplyPreview(t.Context(), order, "ana")
		must(t, err)
		equal(t, "login", login, control.PreviewLogin{Stacks: names{"pr-1-shop"}, User: "preview", Password: login.Password, Warnings: []string{"no memory limit"}})
		equal(t, "fetches", h.callsOf("Fetch"), []string{"infra-preview-pr-1 feature token"})
		equal(t, "comparisons", h.callsOf("ChangedSince"), []string{"infra-preview-pr-1 main token"})

		record := h.stack("pr-1-shop")
		password, err := h.Blobs.Get(t.Context(), record.Preview.Login)
		if err != nil || string(password) != login.Password || len(password) < 20 {
			t.Errorf("stored password = %q, %v; want the returned one, %q, with at least 20 characters", password, err, login.Password)
		}
		preview := *record.Preview
		equal(t, "TTL", time.Until(preview.Until), 48*time.Hour)
		preview.Until, preview.Login = time.Time{}, ""
		equal(t, "preview", preview, swarm.Preview{Name: "pr-1", Source: "infra", Ref: "feature", By: "ana", IdleAfter: 10 * time.Minute})
		equal(t, "revision", record.Accepted.Revision, revision)

		got := h.rendered["pr-1-shop"]
		web, hash := got.Stack.Services[0], sha1.Sum(password) //nolint:gosec // as above
		equal(t, "the request's variables", got.Variables, files{"COLOR": "blue"})
		equal(t, "variables", got.Found.Variables, files{
			"GITSWARM_PREVIEW": "pr-1", "GITSWARM_PREVIEW_COMMIT": revision.Commit(),
			"GITSWARM_PREVIEW_URL": "http://pr-1.example.org", "GITSWARM_PREVIEW_URL_WEB": "http://pr-1.example.org",
			"GITSWARM_PREVIEW_HOST": "pr-1.example.org", "GITSWARM_PREVIEW_HOST_WEB": "pr-1.example.org",
		})
		equal(t, "image, and images to resolve again", append(got.Fresh, web.Task.Image), []string{"web:built", "web:built"})
		equal(t, "hosts", web.Routes[0].Rule.Hosts(), []string{"pr-1.example.org"})
		equal(t, "users", web.Routes[0].Steps[0].Auth.Users, []string{"preview:{SHA}" + base64.StdEncoding.EncodeToString(hash[:])})
	})
}

func TestPasswordIsStableAndUniqueToPreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.addSource("other", h.commits["main"].Revision)
		first, second := h.start("pr-1", 0), h.start("pr-2", 0)
		other, err := h.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: "feature", Source: "other", Stacks: names{"blog"}}, "")
		must(t, err)
		if second.Password == first.Password || other.Password == first.Password {
			t.Errorf("previews share a password: %+v, %+v, %+v", first, second, other)
		}
		digest := h.stack("pr-1-shop").Preview.Login
		equal(t, "login after an update at the quota", h.start("pr-1", 0), first)
		equal(t, "password digest", h.stack("pr-1-shop").Preview.Login, digest)

		h.Blobs = brokenBlobs{}
		_, err = h.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: "feature", Source: "infra"}, "")
		wantError(t, err, errInjected.Error())
	})
}

func TestOpenPreviewGetsPasswordOnlyOnceRulesRequireIt(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.setHead("infra", h.commit("main", files{"gitswarm.yaml": "previews: {host: \"{name}.{host}\", open: true}\n"}))
		equal(t, "login", h.start("pr-1", 0), control.PreviewLogin{Stacks: names{"pr-1-shop"}, Warnings: []string{"no memory limit"}})
		equal(t, "password digest", h.stack("pr-1-shop").Preview.Login, "")
		h.setHead("infra", h.commit("main", nil))
		if login := h.start("pr-1", 0); login.Password == "" {
			t.Errorf("got %+v after `open` was removed, want a password", login)
		}
	})
}

func TestApplySelectsRequestedOrChangedStacks(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.setHead("infra", h.commit("main", files{"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n"}))
		h.commit("single", files{"blog/compose.yaml": ""})
		h.commit("added", files{"wiki/compose.yaml": webV1})
		for _, tt := range []struct {
			name, ref       string
			changed         []string
			historyErr      error
			requested, want names
		}{
			{"a", "feature", []string{"blog/x", "shop-old/x"}, nil, nil, names{"a-blog"}},
			{"b", "feature", []string{"shop/x"}, nil, nil, names{"b-shop"}},
			{"a", "feature", []string{"shop/x"}, nil, nil, names{"a-blog", "a-shop"}}, // a-blog is already part of it
			{"b", "feature", nil, nil, nil, names{"b-shop"}},
			{"c", "feature", []string{"shop/x"}, nil, names{"blog"}, names{"c-blog"}},
			{"d", "feature", []string{"blog/x"}, errInjected, nil, names{"d-shop"}}, // directories are compared instead
			{"e", "added", nil, errInjected, nil, names{"e-wiki"}},
			{"f", "single", nil, nil, nil, names{"f-shop"}},
		} {
			h.changed, h.fail["ChangedSince"] = tt.changed, tt.historyErr
			before := len(h.callsOf("ChangedSince"))
			login, err := h.ApplyPreview(t.Context(), control.PreviewOrder{Name: tt.name, Ref: tt.ref, Stacks: tt.requested}, "")
			if err != nil || !slices.Equal(login.Stacks, tt.want) {
				t.Errorf("%+v: got %v, %v", tt, login.Stacks, err)
			}
			equal(t, tt.name+": history was fetched", len(h.callsOf("ChangedSince")) > before, tt.requested == nil && tt.ref != "single")
		}
	})
}

type brokenBlobs struct{}

func (brokenBlobs) Get(context.Context, swarm.Digest) ([]byte, error)       { return nil, errInjected }
func (brokenBlobs) PutSecret(context.Context, []byte) (swarm.Digest, error) { return "", errInjected }

func TestFailedApplyStartsNothing(t *testing.T) {
	type order = control.PreviewOrder
	rules := func(text string) func(*harness, *order) {
		return func(h *harness, _ *order) { h.setHead("infra", h.commit("main", files{"gitswarm.yaml": text})) }
	}
	credential := func(h *harness, _ *order) {
		digest, err := h.Blobs.PutSecret(h.t.Context(), []byte("not CBOR"))
		must(h.t, err)
		h.propose(store.Command{PutSource: &swarm.Source{ID: "infra", Credential: digest}})
	}
	rejected := "409 [" + control.CodeNotApplied + "] preview pr-1: nothing was started: "
	for want, prepare := range map[string]func(*harness, *order){
		"invalid preview name":                      func(_ *harness, o *order) { o.Name = "PR 1" },
		"404 [] preview pr-1: source other":         func(_ *harness, o *order) { o.Source = "other" },
		"has 2 sources":                             func(h *harness, _ *order) { h.addSource("other", "") },
		"has 0 sources":                             func(h *harness, _ *order) { h.propose(store.Command{RemoveSource: new(swarm.SourceID("infra"))}) },
		"infra is not approved":                     func(h *harness, _ *order) { h.setHead("infra", "") },
		"read preview settings: file does not":      func(h *harness, _ *order) { h.setHead("infra", "main@sha1:unknown") },
		"read preview settings: gitswarm.yaml":      rules("previews: {hots: x}\n"),
		"does not have previews enabled":            rules(""),
		"maximum preview TTL":                       func(_ *harness, o *order) { o.TTL = 48*time.Hour + 1 },
		"the limit is 2":                            func(h *harness, _ *order) { h.start("a", 0); h.start("b", 0) },
		"read the source's credential: injected":    func(h *harness, o *order) { credential(h, o); h.Blobs = brokenBlobs{} },
		"read the source's credential":              credential,
		"read feature: injected":                    func(h *harness, _ *order) { h.fail["Fetch"] = errInjected },
		"find stacks in":                            func(h *harness, _ *order) { h.commit("feature", files{"gitswarm.yaml": "stacks: 1\n"}) },
		"has no stack wiki":                         func(_ *harness, o *order) { o.Stacks = names{"shop", "wiki"} },
		"409 [" + control.CodeUnchanged + "]":       func(h *harness, _ *order) { h.changed = []string{"README.md"} },
		"pr-1: injected":                            func(h *harness, _ *order) { h.Blobs = brokenBlobs{} },
		"pr-1: injected failure":                    func(h *harness, _ *order) { h.fail["Render"] = errInjected },
		rejected + "--image: service api not found": func(_ *harness, o *order) { o.Images = files{"web": "a", "api": "b"} },
		"changed meanwhile":                         func(h *harness, _ *order) { h.onRender = func(s *store.AcceptStack) { s.Version = 1 } },
		"new is not approved": func(h *harness, o *order) {
			o.Source = "new"
			h.propose(store.Command{PutSource: &swarm.Source{ID: "new"}})
			h.setHead("new", h.commits["main"].Revision)
		},
		"--commit-signers": func(h *harness, _ *order) {
			signers := "ana@example.org ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
			h.propose(store.Command{PutCluster: &swarm.Cluster{Settings: swarm.ClusterSettings{CommitSigners: signers}}})
		},
		"is not a preview": func(h *harness, _ *order) {
			h.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "pr-1-shop"}}}})
		},
	} {
		t.Run(want, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				o := order{Name: "pr-1", Ref: "feature"}
				prepare(h, &o)
				before := h.Store.View().Stacks()
				login, err := h.ApplyPreview(t.Context(), o, "ana")
				wantError(t, err, want)
				equal(t, "started stacks", login.Stacks, nil)
				equal(t, "stacks", h.Store.View().Stacks(), before)
			})
		})
	}
}

func TestRejectionsOfAllStacksAreSortedAndListedOnce(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.commit("feature", files{"wiki/compose.yaml": webV1, "docs/compose.yaml": webV1})
		located := swarm.Finding{File: "shop/compose.yaml", Line: 3, Text: "privileged"}
		problems := map[swarm.StackName]*swarm.Problem{
			"pr-1-blog": {Text: "summary", Refuse: []swarm.Finding{{Text: "too large"}}},
			"pr-1-docs": {Text: "image not found"},
			"pr-1-shop": {Text: "summary", Refuse: []swarm.Finding{{Text: "too large"}, located}},
		}
		h.onRender = func(s *store.AcceptStack) { s.Problem = problems[s.Name] }
		order := control.PreviewOrder{Name: "pr-1", Ref: "feature", Stacks: names{"blog", "docs", "shop", "wiki"}}
		_, err := h.ApplyPreview(t.Context(), order, "")
		equal(t, "error", fmt.Sprint(err), "preview pr-1: nothing was started: docs: image not found\n"+compose.FindingText(located)+"\ntoo large")
		equal(t, "number of stacks", len(h.Store.View().Stacks()), 0)
	})
}

func TestApplyRetriesOnlyContentThatFailed(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		retries := func() int {
			before := len(h.callsOf("Retry"))
			h.start("pr-1", 0)
			return len(h.callsOf("Retry")) - before
		}
		equal(t, "retries of new content", retries(), 0)
		h.finishRollout("pr-1-shop", swarm.PhaseHealthy)
		equal(t, "retries of healthy content", retries(), 0)
		h.finishRollout("pr-1-shop", swarm.PhaseFailed)
		equal(t, "retries of failed content", retries(), 1)
		h.commit("feature", nil)
		equal(t, "retries after other content failed", retries(), 0)
		h.decide("pr-1-shop", swarm.Decision{Quarantine: &swarm.Quarantined{Content: h.stack("pr-1-shop").Accepted.Content}})
		equal(t, "retries of quarantined content", retries(), 1)
		equal(t, "retry", h.callsOf("Retry")[0], "pr-1-shop ana")

		h.fail["Retry"] = errInjected
		_, err := h.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: "feature"}, "")
		wantError(t, err, errInjected.Error())
		h.commit("feature", nil)
		equal(t, "retries after other content was quarantined", retries(), 0)
	})
}

func TestOverrideFilesThatAPullRequestHasNotWrittenComeFromTheTrackedBranch(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.setHead("infra", h.commit("main", files{"shop/preview.yaml": "accepted", "old/preview.yaml/x": "x"}))
		h.commit("feature", files{
			"gitswarm.yaml":     "environments: {prod: {stacks: [{path: blog}, {path: shop, files: [preview.yaml, compose.yaml], variables: {A: b, GITSWARM_PREVIEW: x}}]}}\n",
			"shop/compose.yaml": webV2, "shop/preview.yaml": "x", "blog/preview.yaml": "new", "old/preview.yaml": "file",
		})
		h.start("pr-1", 0, "shop", "blog")
		shop := h.rendered["pr-1-shop"]
		equal(t, "files of shop", shop.Found.Files, []string{"shop/compose.yaml", "shop/preview.yaml"})
		equal(t, "variables of shop", shop.Found.Variables["A"]+" "+shop.Found.Variables["GITSWARM_PREVIEW"], "b pr-1")
		equal(t, "files of blog", h.rendered["pr-1-blog"].Found.Files, []string{"blog/compose.yaml"})

		tree := shop.Tree(commitfiles.Of(shop.From.Tree))
		for name, want := range (files{
			"shop/preview.yaml": "accepted", "shop/compose.yaml": webV2, "blog/preview.yaml": "new", "old/preview.yaml": "file",
		}) {
			if got, err := tree.ReadFile(name, 1<<10); err != nil || string(got) != want {
				t.Errorf("ReadFile(%s) = %q, %v; want %q", name, got, err, want)
			}
		}
		entries, err := tree.ReadDir("shop")
		must(t, err)
		equal(t, "entries", entries, []compose.Entry{
			{Name: "compose.yaml", Kind: compose.KindFile, Size: int64(len(webV2))}, {Name: "preview.yaml", Kind: compose.KindFile, Size: 8},
		})
		if _, err := tree.ReadDir("missing"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("ReadDir(missing) = %v, want fs.ErrNotExist", err)
		}
	})
}

func TestFilesAreDecryptedOnlyWithPreviewKeys(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.start("pr-1", 0)
		tree := h.rendered["pr-1-shop"].Tree(nil).(*overlay)
		plaintext, err := tree.Open("db.env", []byte("data"))
		must(t, err)
		equal(t, "plaintext", string(plaintext), "data of db.env opened for previews")

		h.fail["OpenWith"] = errInjected
		_, err = tree.Open("db.env", nil)
		equal(t, "error", err, errInjected)
		h.fail["OpenWith"] = &gitsync.Unusable{Text: "has no matching key"}
		_, err = tree.Open("db.env", nil)
		wantError(t, err, "a separate file with test values", "--env previews")
		_, forkErr := UntrustedTree{tree}.Open("db.env", nil)
		wantError(t, forkErr, "fork")
		for _, err := range []error{err, forkErr} {
			if _, ok := errors.AsType[*compose.Unusable](err); !ok {
				t.Errorf("got %T, want an error that the loader reports as a finding", err)
			}
		}
	})
}

func TestUntrustedStackMayUseOnlyKnownRegistries(t *testing.T) {
	stack := func(image string) *swarm.Stack {
		s := &swarm.Stack{Services: []swarm.Service{{Name: "db"}, {Name: "web"}}}
		s.Services[0].Task.Image, s.Services[1].Task.Image = "postgres", image
		return s
	}
	used := stack("used.example/a")
	used.Services = used.Services[1:]
	for image, want := range (files{
		"team/web:1": "", "login.example/web": "", "used.example/b": "", "other.example/web": "web other.example/web", "used.example:81/a": "web used.example:81/a",
	}) {
		service, got := Elsewhere(stack(image), []swarm.Registry{{Host: "login.example"}}, []*swarm.Stack{used})
		if service != "" {
			got = service + " " + got
		}
		equal(t, "Elsewhere("+image+")", got, want)
	}
}

func TestRequestOutlastsTheBuildsThatEndMeanwhile(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		builds := 8
		h.onRender = func(s *store.AcceptStack) {
			if builds > 0 {
				builds, s.Version = builds-1, 1 // the record has changed since it was read
			}
		}
		equal(t, "stacks", h.start("pr-1", 0, "shop").Stacks, names{"pr-1-shop"})
	})
}
