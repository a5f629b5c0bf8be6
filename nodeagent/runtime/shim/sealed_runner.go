package shim

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/sealed"
)

// forkExecRunner starts the OCI runtime at path.
//
// So that no container can overwrite it (CVE-2019-5736), crun first executes itself again from a
// read-only mount, unless it finds that it runs from a sealed copy. Making that copy is much cheaper
// than loading crun's libraries twice. If the copy cannot be executed, for example because of
// vm.memfd_noexec, crun protects itself as usual.
func forkExecRunner(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error) {
	if filepath.Base(path) == "crun" && !hasSELinux() { // runc is too large to copy
		if pid, err := forkExecSealed(path, argv, attr); err == nil {
			return pid, nil
		}
	}
	return syscall.ForkExec(path, argv, attr)
}

// hasSELinux reports whether the label of a program's file may decide the domain that it runs in.
func hasSELinux() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return err == nil
}

// forkExecSealed fails for a script, whose interpreter would find the copy closed.
func forkExecSealed(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error) {
	program, err := sealed.Copy(path)
	if err != nil {
		return 0, err
	}
	defer program.Close()
	var magic [4]byte
	if _, err := program.ReadAt(magic[:], 0); err != nil || string(magic[:]) != "\x7fELF" {
		return 0, syscall.ENOEXEC
	}
	self, err := os.Readlink("/proc/self") // the child renumbers its own descriptors
	if err != nil {
		return 0, err
	}
	return syscall.ForkExec("/proc/"+self+"/fd/"+strconv.Itoa(int(program.Fd())), argv, attr)
}
