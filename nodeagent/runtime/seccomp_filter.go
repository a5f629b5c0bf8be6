package runtime

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"reflect"
	"syscall"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// filterAnnotation gives crun a compiled seccomp filter to load instead of the profile. See crun(1).
const filterAnnotation = "run.oci.seccomp_bpf_data"

// compiledFilter is a seccomp profile and the BPF program that crun compiled it to. Compiling takes
// more CPU time than everything else that crun does to start a container. The zero value is empty.
type compiledFilter struct {
	profile *specs.LinuxSeccomp
	program string // base64
}

// readFilter returns the filter in stateDir, the runtime's directory for a container that it created
// with profile. The result is empty if there is none, as with runc, or if the file is also linked
// into crun's own cache, which only some builds of crun have.
func readFilter(stateDir string, profile *specs.LinuxSeccomp) compiledFilter {
	path := filepath.Join(stateDir, "seccomp.bpf")
	var stat syscall.Stat_t
	if syscall.Stat(path, &stat) != nil || stat.Nlink > 1 {
		return compiledFilter{}
	}
	program, err := os.ReadFile(path)
	if err != nil || len(program) == 0 || len(program)%unix.SizeofSockFilter != 0 {
		return compiledFilter{}
	}
	return compiledFilter{profile, base64.StdEncoding.EncodeToString(program)}
}

// addTo adds the program to s if s has exactly the profile that it was compiled from. The profile
// stays in s, so a runtime that ignores the annotation enforces the same rules.
func (f compiledFilter) addTo(s *specs.Spec) {
	if f.program == "" || !reflect.DeepEqual(s.Linux.Seccomp, f.profile) {
		return
	}
	if s.Annotations == nil {
		s.Annotations = make(map[string]string)
	}
	s.Annotations[filterAnnotation] = f.program
}
