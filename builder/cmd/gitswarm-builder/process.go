package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// suppressSync makes fsync, fdatasync and sync succeed without effect, here and in RUN steps.
// BuildKit's databases and package managers call them hundreds of times per build, which is slow and
// stalls the services on the same disk. state.markClean syncs once instead.
func suppressSync() error {
	arch := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	const (
		load, jumpIfEqual        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		numberOffset, archOffset = 0, 4 // in struct seccomp_data
	)
	filter := []unix.SockFilter{
		{Code: load, K: archOffset},
		{Code: jumpIfEqual, K: arch, Jf: 4},
		{Code: load, K: numberOffset},
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 3},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_SYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO}, // errno 0
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("builds need a kernel with seccomp: %w", errno)
	}
	return nil
}

const noSSH = "builds cannot clone over SSH: use an https:// URL"

// disableSSH shadows ssh in PATH. For ADD of a git repository, BuildKit runs the node's git as root,
// which would otherwise use root's SSH keys for that repository or its submodules.
func disableSSH(runDir string) error {
	const script = "#!/bin/sh\necho '" + noSSH + "' >&2\nexit 1\n"
	dir := filepath.Join(runDir, "bin")
	return errors.Join(
		os.Mkdir(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700),
		os.Setenv("PATH", dir+":"+os.Getenv("PATH")),
	)
}
