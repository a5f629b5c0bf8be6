//go:build builds

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestPushedImagesComeFromDocker(t *testing.T) {
	c := newPushCluster(t)
	h := c.Hosts[0]
	const socket = "unix:///run/docker.sock" // the lab host has a /run of its own
	_, err := h.Spawn("dockerd", nil, "dockerd", "--data-root", filepath.Join(h.Dir, "docker"), "--exec-root", "/run/docker",
		"--pidfile", "/run/docker.pid", "-H", socket, "--bridge=none", "--iptables=false", "--storage-driver=vfs")
	must(t, err)
	docker := func(args ...string) error {
		_, err := h.Exec(t.Context(), append([]string{"docker", "-H", socket}, args...)...)
		return err
	}
	c.until("dockerd responds", func() bool { return docker("version") == nil })
	for version, tag := range map[string]string{"v1": "web:latest", "v2": "web:next"} {
		must(t, docker("load", "-i", saveApp(t, h.Dir, version)+".tar"))
		must(t, docker("tag", shared.Registry+"/app:"+version, tag))
	}
	if first, next := c.push("web", "shop/web:1"), c.push("web:next", "shop/web:2"); next.Uploaded > first.Uploaded/100 {
		t.Errorf("uploaded %d and then %d bytes, although the layers are the same", first.Uploaded, next.Uploaded)
	}
	if _, err := c.pipeline("push", "absent", "shop/web:3"); !strings.Contains(fmt.Sprint(err), "docker save") {
		t.Errorf("got %v, want Docker's error", err)
	}
	c.expectVersion(h, "v1")
}
