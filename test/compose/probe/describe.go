package main

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/gitswarm/gitswarm/test/compose"
)

// describe reports the process and its file tree.
func describe() compose.Facts {
	facts := compose.Facts{"args": fmt.Sprintf("%q", os.Args)}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		facts["env "+name] = strconv.Quote(value)
	}
	groups, err := os.Getgroups()
	check(err)
	groups = append(groups, os.Getgid()) // runtimes disagree on listing it, which grants nothing
	slices.Sort(groups)
	facts["user"] = fmt.Sprintf("%d:%d %d", os.Getuid(), os.Getgid(), slices.Compact(groups))
	facts["hostname"], err = os.Hostname()
	check(err)
	facts["workdir"], err = syscall.Getwd()
	check(err)
	status, err := os.ReadFile("/proc/self/status")
	check(err)
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		if slices.Contains([]string{"Umask", "CapEff", "CapBnd", "NoNewPrivs"}, name) {
			facts["status "+name] = strings.TrimSpace(value)
		}
	}
	check(filepath.WalkDir("/", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case slices.Contains([]string{"/proc", "/sys", "/dev", compose.ControlDir}, name):
			return fs.SkipDir
		case err != nil:
			facts["content "+name] = "unreadable"
		default:
			describeFile(facts, name, entry)
		}
		return nil
	}))
	return facts
}

// varying lists the files whose content is too large or holds addresses.
var varying = []string{"/probe", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

func describeFile(facts compose.Facts, name string, entry fs.DirEntry) {
	info, err := entry.Info()
	if err != nil {
		facts["file "+name] = "inaccessible"
		return
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := os.Readlink(name)
		check(err)
		facts["file "+name] = "link to " + target
		return
	}
	const writeOK = 2 // W_OK of access(2), which also fails on a read-only mount
	stat := info.Sys().(*syscall.Stat_t)
	if stat.Mode&0o022 == 0 {
		stat.Mode &^= syscall.S_ISVTX // crun sets it on the parents of mount points, where it has no effect
	}
	facts["file "+name] = "directory"
	facts["mode "+name] = fmt.Sprintf("%04o", stat.Mode&0o7777)
	facts["owner "+name] = fmt.Sprintf("%d:%d", stat.Uid, stat.Gid)
	facts["writable "+name] = strconv.FormatBool(syscall.Access(name, writeOK) == nil)
	if info.IsDir() {
		return
	}
	const executeOK = 1 // X_OK, which also fails on a noexec mount
	facts["file "+name] = "file"
	facts["executable "+name] = strconv.FormatBool(syscall.Access(name, executeOK) == nil)
	if slices.Contains(varying, name) {
		return
	}
	facts["content "+name] = "unreadable"
	if data, err := os.ReadFile(name); err == nil {
		facts["content "+name] = digest(data)
	}
}

// digest quotes the end of data, where containers append, and replaces the rest with a checksum.
func digest(data []byte) string {
	head := len(data) - 100
	if head <= 0 {
		return strconv.Quote(string(data))
	}
	return fmt.Sprintf("%d bytes with CRC %08x, then %q", head, crc32.ChecksumIEEE(data[:head]), data[head:])
}

// startTime returns field 22 of proc_pid_stat(5).
func startTime() int {
	stat, err := os.ReadFile("/proc/self/stat")
	check(err)
	ticks, err := strconv.Atoi(strings.Fields(string(stat))[21])
	check(err)
	return ticks
}
