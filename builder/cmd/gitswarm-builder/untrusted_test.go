package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

// pullRequest returns a node that builds untrusted code on a copy of n's cache, without its secrets.
func (n *node) pullRequest() *node {
	pr := *n
	pr.StateDir, pr.Name, pr.Untrusted, pr.Private, pr.Secrets = n.t.TempDir(), "pr-1-shop/web", true, false, nil
	run(n.t, "cp", "-aT", n.StateDir, pr.StateDir)
	return &pr
}

func TestUntrustedBuildKeepsCacheMountsOnlyIfItKnowsTheirInputs(t *testing.T) {
	for name, c := range map[string]struct {
		production func(*node)
		kept       bool
	}{
		"same arguments":   {func(*node) {}, true},
		"other arguments":  {func(n *node) { n.Args = map[string]string{"KEY": "production"} }, false},
		"a secret":         {func(n *node) { n.Secrets = map[string][]byte{"token": []byte("s3cr3t")} }, false},
		"files not in git": {func(n *node) { n.Private = true }, false},
		"earlier release":  {func(n *node) { n.build(); must(t, os.Remove(filepath.Join(n.StateDir, "cache", inputsFile))) }, false},
	} {
		n := newNode(t)
		const steps = "FROM base\nRUN echo plain\nRUN --mount=type=cache,target=/c echo run >>/c/runs && cp /c/runs /first\n"
		n.write("Dockerfile", steps)
		c.production(n)
		n.build()
		n.Args, n.Secrets, n.Private = map[string]string{"KEY": "public"}, nil, false
		n.build() // the cache remembers earlier builds

		pr := n.pullRequest()
		pr.write("Dockerfile", steps+"RUN --mount=type=cache,target=/c echo pr >>/c/runs && cp /c/runs /second\n")
		equal(t, name+": cache mount", pr.files(pr.build())["second"].text, "run\npr\n")
		equal(t, name+": plain step", pr.steps["[stage-0 2/4] RUN echo plain"], buildproto.Cached)
		reused := pr.steps["[stage-0 3/4] RUN --mount=type=cache,target=/c echo run >>/c/runs && cp /c/runs /first"] == buildproto.Cached
		equal(t, name+": step with a cache mount was reused", reused, c.kept)
	}
}

func TestUntrustedBuildGetsNothingThatASecretProduced(t *testing.T) {
	const secret = "s3cr3t-token"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+secret {
			w.WriteHeader(http.StatusUnauthorized)
		} else {
			w.Write([]byte(secret))
		}
	}))
	defer server.Close()
	const steps = `FROM base AS file
RUN --mount=type=secret,id=token --mount=type=cache,target=/c cat /run/secrets/token | tee /c/token >/a
RUN cp /a /b
FROM base AS variable
RUN --mount=type=secret,id=token,env=TOKEN echo $TOKEN >/d
FROM base AS mounted
RUN --mount=type=secret,id=token cat /run/secrets/token >/f || true
FROM base
COPY --from=file /b /
COPY --from=variable /d /
COPY --from=mounted /f /
RUN --mount=type=cache,target=/c cp /c/token /e
`
	download := "FROM base\nADD --checksum=" + digest.FromString(secret).String() + " " + server.URL + "/file /g\n"
	n := newNode(t)
	n.Secrets = map[string][]byte{"token": []byte(secret), "HTTP_AUTH_TOKEN_127.0.0.1": []byte(secret)}
	n.write("Dockerfile", download)
	equal(t, "production's download", n.files(n.build())["g"].text, secret)
	n.write("Dockerfile", steps)
	produced := n.files(n.build())
	for _, name := range []string{"b", "d", "e", "f"} {
		contains(t, produced[name].text, secret)
	}

	pr := n.pullRequest()
	for range 2 { // the second build does not adopt the cache again
		for name, file := range pr.files(pr.build()) {
			if strings.Contains(file.text, secret) {
				t.Errorf("/%s has production's secret", name)
			}
		}
	}
	pr.write("Dockerfile", download)
	if _, err := pr.try(); err == nil {
		t.Error("the download succeeded without a token")
	}
}

func TestTrustedBuildDiscardsACacheThatUntrustedCodeHasUsed(t *testing.T) {
	n := newNode(t)
	n.Inline, n.Untrusted = cachedSteps, true
	n.build()
	n.Untrusted = false
	n.build()
	equal(t, "step", n.steps["[2/3] RUN echo executed"], buildproto.Done)
}
