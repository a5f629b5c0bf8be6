package runtime

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCompiledFilterIsUsedOnlyForItsOwnProfile(t *testing.T) {
	dir := t.TempDir()
	trial, err := describeTrial(t.Context(), dir, "trial")
	if err != nil {
		t.Fatal(err)
	}
	const program = "8 bytes!"
	if err := os.WriteFile(filepath.Join(dir, "seccomp.bpf"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	filter := readFilter(dir, trial.Linux.Seccomp)

	for name, test := range map[string]struct {
		spec swarm.TaskSpec
		used bool
	}{
		"default":            {used: true},
		"same rules":         {swarm.TaskSpec{CapAdd: []string{"NET_ADMIN"}}, true},
		"added capability":   {spec: swarm.TaskSpec{CapAdd: []string{"SYS_ADMIN"}}},
		"dropped capability": {spec: swarm.TaskSpec{CapDrop: []string{"SYS_CHROOT"}}},
		"unconfined":         {spec: swarm.TaskSpec{Isolation: swarm.Isolation{Seccomp: swarm.Unconfined}}},
		"custom":             {spec: swarm.TaskSpec{Isolation: swarm.Isolation{Seccomp: `{"defaultAction":"SCMP_ACT_LOG"}`}}},
	} {
		test.spec.Command = []string{"true"}
		b := &blueprint{Container: Container{ID: "shop/web.1", Spec: test.spec}, id: "web", seccomp: true}
		spec, err := b.spec(namespaces.WithNamespace(t.Context(), "test"))
		if err != nil {
			t.Fatal(err)
		}
		filter.addTo(spec)
		want := ""
		if test.used {
			want = base64.StdEncoding.EncodeToString([]byte(program))
		}
		if got := spec.Annotations[filterAnnotation]; got != want {
			t.Errorf("%s: got filter %q, want %q", name, got, want)
		}
	}
}

func TestTruncatedOrCachedFilterIsNotUsed(t *testing.T) {
	for program, cached := range map[string]bool{"": false, "short": false, "8 bytes!": true} {
		dir := t.TempDir()
		path := filepath.Join(dir, "seccomp.bpf")
		err := os.WriteFile(path, []byte(program), 0o600)
		if err == nil && cached {
			err = os.Link(path, filepath.Join(dir, "cache"))
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := readFilter(dir, &specs.LinuxSeccomp{}); got != (compiledFilter{}) {
			t.Errorf("program %q, cached %t: got %+v", program, cached, got)
		}
	}
}

// Creating a user namespace needs no capability, so only the filter prevents it.
func TestDefaultSeccompProfileIsEnforced(t *testing.T) {
	const script = "busybox unshare -U true 2>/dev/null && echo allowed || echo denied"
	spec := shell(t, script)
	spec.Isolation = swarm.Isolation{Seccomp: swarm.Unconfined, AppArmor: swarm.Unconfined}
	if output(t, spec) != "allowed\n" {
		t.Skip("this kernel does not allow user namespaces")
	}
	spec = shell(t, script+"; exec sleep 1000")
	spec.Isolation.AppArmor = swarm.Unconfined
	c := started(t, spec)
	waitLog(t, c.ID, "denied")
	if got := inside(t, c.ID, script); got != "denied\n" {
		t.Errorf("in an executed command, creating a user namespace is %s", got)
	}
}
