// Package sandbox confines child processes that handle untrusted input. It restricts file system
// access (chroot or Landlock), memory and CPU time. The restrictions apply to the whole process and
// cannot be undone.
package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxFileSize is the maximum size, in bytes, of a file written by the process.
const maxFileSize = 10 << 20

// Nobody is the UID and GID that a child running as root switches to.
const Nobody = 65534

// Enter confines the process to dir, sets the memory limit, and returns the path of dir inside the
// sandbox.
//
// A root process chroots into dir and switches to the Nobody user. If the process is not root, or
// its container forbids those calls, Enter uses Landlock instead. If the kernel lacks Landlock too,
// the only protection is that the caller has validated every path.
func Enter(dir string, memory int64) (string, error) {
	if err := limitMemory(memory); err != nil {
		return "", err
	}
	if os.Geteuid() != 0 || !canDropPrivileges() {
		return dir, Landlock(dir)
	}

	if err := os.Chown(dir, Nobody, Nobody); errors.Is(err, unix.EINVAL) { // the UID is not mapped in this user namespace
		return dir, Landlock(dir)
	} else if err != nil {
		return "", err
	}
	if err := syscall.Chroot(dir); err != nil {
		return "", fmt.Errorf("chroot: %w", err)
	}
	if err := os.Chdir("/"); err != nil {
		return "", err
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(Nobody), syscall.Setuid(Nobody)); err != nil {
		return "", fmt.Errorf("switch to user nobody: %w", err)
	}
	return "/", nil
}

// canDropPrivileges reports whether the process has the capabilities that Enter needs to chroot and
// switch users. Containers often lack them.
func canDropPrivileges() bool {
	const needed = 1<<unix.CAP_CHOWN | 1<<unix.CAP_SETGID | 1<<unix.CAP_SETUID | 1<<unix.CAP_SYS_CHROOT
	var have [2]unix.CapUserData // 32 capabilities per element
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &have[0])
	return err == nil && have[0].Effective&needed == needed
}

// Isolate removes file system access and all privileges from a long-running server. Files and
// sockets that are already open remain usable. Root switches to the given user; other users keep
// their UID.
func Isolate(user int) error {
	dir, err := os.MkdirTemp("", "gitswarm-")
	if err != nil {
		return err
	}
	if err := errors.Join(os.Chdir(dir), os.Remove(dir)); err != nil { // no file can be created in a deleted directory
		return err
	}
	if os.Geteuid() != 0 {
		return Landlock(".")
	}
	if err := syscall.Chroot("."); err != nil {
		return fmt.Errorf("chroot: %w", err)
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(user), syscall.Setuid(user)); err != nil {
		return fmt.Errorf("switch to user %d: %w", user, err)
	}
	return nil // the empty root has no setuid binary to regain privileges with
}

// limitMemory limits the process's data mappings to 7/8 of the given size. The rest is reserved for
// the program's code, which is shared with the parent.
func limitMemory(memory int64) error {
	data := uint64(memory - memory/8)
	debug.SetMemoryLimit(int64(data - data/4))
	debug.SetGCPercent(400) // the process is short-lived
	limits := map[int]uint64{
		unix.RLIMIT_DATA:   data,
		unix.RLIMIT_CORE:   0,
		unix.RLIMIT_FSIZE:  maxFileSize,
		unix.RLIMIT_NOFILE: 256,
	}
	for resource, value := range limits {
		if err := unix.Setrlimit(resource, &unix.Rlimit{Cur: value, Max: value}); err != nil {
			return fmt.Errorf("set resource limit %d: %w", resource, err)
		}
	}
	return nil
}

// CPULimitMessage is the message that a child prints to stderr when it exceeds its CPU time limit.
const CPULimitMessage = "out of CPU time"

// ExitOnCPULimit makes the process exit on SIGXCPU, which Go ignores by default.
func ExitOnCPULimit() {
	exceeded := make(chan os.Signal, 1)
	signal.Notify(exceeded, unix.SIGXCPU)
	go func() {
		<-exceeded
		fmt.Fprintln(os.Stderr, CPULimitMessage)
		os.Exit(1)
	}()
}

// tickClock is the ID of the CPU clock that the kernel uses to enforce RLIMIT_CPU:
// MAKE_PROCESS_CPUCLOCK(0, CPUCLOCK_PROF) in linux/posix-timers.h. It is sampled at timer ticks.
// getrusage cannot replace it, because getrusage reports the scheduler's exact time and the two can
// drift arbitrarily far apart.
const tickClock = ^0 << 3

// LimitCPU allows the process the given amount of additional CPU time, rounded up to the next
// second. A lower hard limit still applies.
func LimitCPU(budget time.Duration) error {
	var used unix.Timespec
	if err := unix.ClockGettime(tickClock, &used); err != nil {
		return fmt.Errorf("read CPU clock: %w", err)
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CPU, &limit); err != nil {
		return fmt.Errorf("get CPU time limit: %w", err)
	}
	limit.Cur = min(uint64((time.Duration(used.Nano())+budget)/time.Second)+1, limit.Max)
	if err := unix.Setrlimit(unix.RLIMIT_CPU, &limit); err != nil {
		return fmt.Errorf("set CPU time limit: %w", err)
	}
	return nil
}

// Landlock restricts the process's file system access to the tree under dir (Landlock ABI 1, Linux
// 5.13).
func Landlock(dir string) error {
	const all = unix.LANDLOCK_ACCESS_FS_MAKE_SYM<<1 - 1 // all access rights in ABI 1
	rules := unix.LandlockRulesetAttr{Handled_access_fs: all}
	ruleset, _, errno := syscall.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&rules)), unsafe.Sizeof(rules.Handled_access_fs), 0)
	if errno != 0 {
		return nil // the kernel does not support Landlock
	}
	defer syscall.Close(int(ruleset))

	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", dir, err)
	}
	defer unix.Close(fd)
	path := unix.LandlockPathBeneathAttr{Allowed_access: all, Parent_fd: int32(fd)}
	if _, _, errno := syscall.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, ruleset, unix.LANDLOCK_RULE_PATH_BENEATH, uintptr(unsafe.Pointer(&path)), 0, 0, 0); errno != 0 {
		return fmt.Errorf("add Landlock rule for %s: %w", dir, errno)
	}
	for _, call := range [][2]uintptr{{unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS}, {unix.SYS_LANDLOCK_RESTRICT_SELF, ruleset}} {
		arg := uintptr(0)
		if call[0] == unix.SYS_PRCTL {
			arg = 1
		}
		_, _, errno := syscall.AllThreadsSyscall6(call[0], call[1], arg, 0, 0, 0, 0)
		if errno == syscall.ENOTSUP {
			return nil // AllThreadsSyscall is not supported in cgo builds
		}
		if errno != 0 {
			return fmt.Errorf("apply Landlock ruleset: %w", errno)
		}
	}
	return nil
}
