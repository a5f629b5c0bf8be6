package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// saveApp writes a version of the example application to dir, as the OCI layout TAG and the Docker
// archive TAG.tar.
func saveApp(t *testing.T, dir, tag string) (path string) {
	ref, err := name.ParseReference(shared.Registry + "/app:" + tag)
	must(t, err)
	image, err := remote.Image(ref)
	must(t, err)
	path = filepath.Join(dir, tag)
	must(t, tarball.WriteToFile(path+".tar", ref, image))
	written, err := layout.Write(path, empty.Index)
	must(t, err)
	must(t, written.AppendImage(image))
	return path
}

// pushCluster is three managers, and a pipeline that reaches a follower's remote API
// with a token that is limited to the source of the stack "shop".
type pushCluster struct {
	*cluster
	env []string
}

func newPushCluster(t *testing.T) *pushCluster {
	onHosts.take(t)
	machines, err := shared.NewCluster(3)
	must(t, err)
	c := &pushCluster{cluster: &cluster{hosts: &hosts{Cluster: machines}, t: t}}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	for _, h := range c.Hosts {
		must(t, h.StartDaemon(t.Context(), "--api-listen", "0.0.0.0:2380"))
	}
	must(t, c.Form(3, lab.Typed(t.Context())))
	var url string
	c.repo, url, err = c.NewRepo("repo")
	must(t, err)
	c.commit("gitswarm.internal/shop/web:1")
	leader := c.leader()
	find := func(pattern, text string) string { return regexp.MustCompile(pattern).FindString(text) }
	source := find(`src-\w+`, c.on(leader, 0, "source", "add", "--repo", url, "--branch", "main", "--yes"))
	token := c.on(leader, 0, "token", "user", "pipeline", "--role", "ci", "--source", source, "-o", "json")
	c.env = []string{
		"env", "GITSWARM_HOST=https://" + c.others(leader)[0].Address + ":2380", "DOCKER_HOST=unix:///run/docker.sock",
		"GITSWARM_TOKEN=" + find(`GSUSR[^"]+`, token), "GITSWARM_CA_PIN=" + find(`sha256:[^"]+`, token),
	}
	c.until("the stack waits for its image", func() bool { return strings.Contains(c.on(leader, 0, "status"), "has not been pushed") })
	return c
}

func (c *pushCluster) commit(image string) string {
	must(c.t, c.repo.Write(map[string]string{"shop/compose.yaml": "services:\n  web:\n    image: " + image +
		"\n    ports: [8080:8080]\n    stop_grace_period: 1s\n    deploy:\n" + quick}))
	commit, err := c.repo.Push("use " + image)
	must(c.t, err)
	return commit
}

func (c *pushCluster) pipeline(args ...string) (string, error) {
	return c.Hosts[0].Exec(c.t.Context(), slices.Concat(c.env, []string{shared.Bin, "image"}, args)...)
}

func (c *pushCluster) push(source, name string) (result struct {
	Image    string
	Nodes    []string
	Uploaded int
}) {
	c.t.Helper()
	out, err := c.pipeline("push", source, name, "-o", "json")
	must(c.t, err)
	c.t.Log(out)
	must(c.t, json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &result))
	if len(result.Nodes) < 2 {
		c.t.Fatalf("the image is on %v, want two nodes", result.Nodes)
	}
	return result
}

func (c *pushCluster) expectVersion(h *lab.Host, version string) {
	c.t.Helper()
	c.until("shop/web responds as "+version, func() bool {
		page, _ := lab.Get(c.t.Context(), c.Client(), "http://"+h.Address+":8080/")
		return strings.Contains(page, "hello from "+version)
	})
}

func TestPushedImagesRunAndCannotBeReplaced(t *testing.T) {
	c := newPushCluster(t)
	h := c.Hosts[0]
	v1, v2, damaged := saveApp(t, h.Dir, "v1"), saveApp(t, h.Dir, "v2"), saveApp(t, h.Dir, "v3")
	first := c.push(v1+".tar", "shop/web:1")
	again, second := c.push(v1+".tar", "shop/web:1"), c.push(v2, "shop/web")
	if again.Uploaded != 0 || second.Uploaded == 0 || second.Uploaded > first.Uploaded/100 {
		t.Errorf("uploaded %d, %d and %d bytes; want everything, nothing and only the configuration", first.Uploaded, again.Uploaded, second.Uploaded)
	}
	c.expectVersion(h, "v1")

	blobs, _ := filepath.Glob(damaged + "/blobs/sha256/*")
	for _, blob := range blobs {
		data, _ := os.ReadFile(blob)
		must(t, os.WriteFile(blob, bytes.ReplaceAll(data, []byte("VERSION=v3"), []byte("VERSION=v4")), 0o644))
	}
	for want, args := range map[string][]string{
		"tags are immutable": {"push", v2, "shop/web:1"},
		"has no stack blog":  {"push", v2, "blog/web:1"},
		"invalid image name": {"push", v2, c.Registry + "/app:v1"},
		"digest":             {"push", damaged, "shop/web:3"},
		"operator":           {"rm", second.Image},
	} {
		_, err := c.pipeline(args...)
		if _, message, _ := strings.Cut(fmt.Sprint(err), "gitswarm: "); !strings.Contains(message, want) {
			t.Errorf("image %s: %v, want %q", args, err, want)
		}
	}
	c.on(h, 1, "image", "rm", "shop/web:1") // in use
	c.push(v2, "shop/web:spare")
	c.on(h, 0, "image", "rm", "shop/web:spare")
	c.push(v1, "shop/web:spare")

	holder := c.Hosts[slices.IndexFunc(c.Hosts, func(h *lab.Host) bool { return h.Name == second.Nodes[0] })]
	must(t, holder.Crash())
	h = c.others(holder)[0]
	c.on(h, 0, "status", "shop", "--wait", "--timeout", "2m", "--revision", c.commit(second.Image))
	c.expectVersion(h, "v2")
}
