package shim

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyABinaryNamedCrunRunsFromASealedCopy(t *testing.T) {
	shell, err := os.ReadFile("/bin/sh")
	if err != nil {
		t.Skip(err)
	}
	policy, _ := os.ReadFile("/proc/sys/vm/memfd_noexec") // since Linux 6.3
	allowed := !hasSELinux() && !strings.ContainsAny(string(policy), "12")
	const script = "readlink /proc/$$/exe; true"
	for _, test := range []struct {
		name, program string
		sealed        bool
	}{
		{"crun", string(shell), allowed},
		{"runc", string(shell), false},
		{"crun", "#!/bin/sh\n" + script, false},
	} {
		path := filepath.Join(t.TempDir(), test.name)
		if err := os.WriteFile(path, []byte(test.program), 0o700); err != nil {
			t.Fatal(err)
		}
		out, err := os.Create(path + ".out")
		if err != nil {
			t.Fatal(err)
		}
		attr := &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, out.Fd(), 2}}
		pid, err := forkExecRunner(path, []string{"sh", "-c", script}, attr)
		out.Close()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = syscall.Wait4(pid, nil, 0, nil) // the output tells how it went
		exe, _ := os.ReadFile(out.Name())
		if len(exe) == 0 || strings.HasPrefix(string(exe), "/memfd:") != test.sealed {
			t.Errorf("%s starting with %.4q ran from %q, want sealed %t", test.name, test.program, exe, test.sealed)
		}
	}
}
