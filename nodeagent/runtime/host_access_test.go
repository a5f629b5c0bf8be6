package runtime

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestHostAccessChecksResolvedPaths(t *testing.T) {
	root, err := os.MkdirTemp("/tmp", "host") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(root)
	at := func(name string) string { return root + "/" + name }
	for _, dir := range []string{"disk/data/volumes", "disk/data-of-app", "run", "app", "ssd/containerd", "ssd/media"} {
		err = errors.Join(err, os.MkdirAll(at(dir), 0o700))
	}
	for link, target := range map[string]string{
		"data": "disk/data", "app/etc": "/etc", "app/socket": "../run/api", "app/volumes": "../disk/data/volumes",
		"app/own": "../disk/data-of-app", "app/null": "/dev/null", "disk/data/containerd": "../../ssd/containerd",
	} {
		err = errors.Join(err, os.Symlink(target, at(link)))
	}
	socket, listenErr := net.Listen("unix", at("run/api"))
	if err := errors.Join(err, listenErr); err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	node := paths{Config{Dir: at("data"), RunDir: at("run")}}

	expect := func(spec swarm.TaskSpec, source, rule string) {
		t.Helper()
		c := Container{Service: "shop/web", Spec: spec}
		if err := node.checkHostAccess(c); err != nil {
			t.Errorf("%s, deployed by an earlier release: %v", source, err)
		}
		c.Spec.HostAccess = swarm.HostAccess{Checked: true, Grants: []swarm.Grant{{Rule: rule, Value: "/another"}}}
		err := node.checkHostAccess(c)
		if (err == nil) != (rule == "") || err != nil && !strings.Contains(err.Error(), "`gitswarm policy grant shop/web "+rule+" ") {
			t.Errorf("%s: got %v, want rule %q", source, err, rule)
		}
		for _, value := range []string{"", filepath.Clean(source)} {
			c.Spec.HostAccess.Grants = []swarm.Grant{{Rule: rule, Value: value}}
			if err := node.checkHostAccess(c); err != nil {
				t.Errorf("%s, with a grant for %q: %v", source, value, err)
			}
		}
	}
	binds := map[string]string{
		"app": "", "app/new/dir": "", "app/own": "", "disk/data-of-app": "",
		"data": "sensitive-bind", "disk/data": "sensitive-bind", "disk": "sensitive-bind", "": "sensitive-bind",
		"app/volumes": "sensitive-bind", "app/volumes/new/dir": "sensitive-bind", "app/volumes/../keys": "sensitive-bind",
		"app/etc": "sensitive-bind", "app/etc/new.d": "sensitive-bind", "run": "sensitive-bind",
		"ssd": "sensitive-bind", "ssd/containerd/new": "sensitive-bind", "ssd/media": "",
		"run/api": "runtime-socket", "app/socket": "runtime-socket",
	}
	for name, rule := range binds {
		expect(swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: at(name)}}}, at(name), rule)
	}
	// A working tree may be in a system directory, but its symlinks and the daemon's files are checked.
	for source, rule := range map[string]string{"/usr/src/shop": "", at("app/etc"): "sensitive-bind", at("disk"): "sensitive-bind", at("app/socket"): "runtime-socket"} {
		expect(swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: source, WorkTree: true}}}, source, rule)
	}
	for readOnly, rule := range map[bool]string{true: "", false: "sensitive-bind"} {
		expect(swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: "/etc/localtime", ReadOnly: readOnly}}}, "/etc/localtime", rule)
	}
	devices := map[string]string{"/dev/null": "", at("app/null"): ""}
	if unix.Mknod(at("app/lv"), unix.S_IFBLK, 0) == nil { // requires root; device number 0 is unassigned
		devices[at("app/lv")] = "device"
	}
	for source, rule := range devices {
		expect(swarm.TaskSpec{Devices: []swarm.Device{{Source: source}}}, source, rule)
	}
}
