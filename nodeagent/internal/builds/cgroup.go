package builds

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

const (
	cgroupRoot  = "/sys/fs/cgroup"
	builderLeaf = "builder" // version 2 allows no processes in a cgroup that has children
)

var requiredControllers = []string{"cpu", "pids"}

// cgroup limits the builder and all of its steps together.
type cgroup struct {
	path      string
	unified   bool  // version 2
	cpus      []int // the CPUs on which the build may run
	oomEvents int   // an eventfd, or -1; version 1 does not count the OOM kills of child cgroups
}

func isUnified() bool { return unix.Access(cgroupRoot+"/cgroup.controllers", unix.F_OK) == nil }

func hasController(name string) bool {
	if list, err := os.ReadFile(cgroupRoot + "/cgroup.controllers"); err == nil {
		return slices.Contains(strings.Fields(string(list)), name)
	}
	return unix.Access(filepath.Join(cgroupRoot, name, "cgroup.procs"), unix.F_OK) == nil
}

func checkControllers() error {
	for _, name := range requiredControllers {
		if !hasController(name) {
			return fmt.Errorf("the cgroup controller %q is not available: enable it in the kernel", name)
		}
	}
	return nil
}

func controllers() []string {
	optional := slices.DeleteFunc([]string{"io", "blkio", "cpuacct", "cpuset", "memory"}, func(name string) bool { return !hasController(name) })
	return append(optional, requiredControllers...)
}

func newCgroup(path string) *cgroup { return &cgroup{path: path, unified: isUnified(), oomEvents: -1} }

func (c *cgroup) dir(controller string) string {
	if c.unified {
		controller = ""
	}
	return filepath.Join(cgroupRoot, controller, c.path)
}

func (c *cgroup) file(name string) string {
	controller, _, _ := strings.Cut(name, ".")
	return filepath.Join(c.dir(controller), name)
}

// childFiles returns the paths of a file in the cgroups of the builder and its steps.
func (c *cgroup) childFiles(name string) (files []string) {
	dir := filepath.Dir(c.file(name))
	entries, _ := os.ReadDir(dir) // the controller may be missing
	for _, entry := range entries {
		if entry.IsDir() {
			files = append(files, filepath.Join(dir, entry.Name(), name))
		}
	}
	return files
}

func (c *cgroup) set(name string, value any) error { return writeValue(c.file(name), value) }

// prefer sets a value that only some kernels, I/O schedulers or cgroup versions support.
func (c *cgroup) prefer(name string, value any) { _ = c.set(name, value) }

func (c *cgroup) create(l limits) error {
	if err := removeCgroup(c.path); err != nil {
		return err
	}
	for _, name := range controllers() {
		if err := c.enable(name); err != nil {
			return fmt.Errorf("enable the %s controller: %w", name, err)
		}
	}
	c.prefer("io.weight", 1)
	c.prefer("io.bfq.weight", 1)
	c.prefer("io.prio.class", "idle")
	c.prefer("blkio.bfq.weight", 1)
	c.prefer("blkio.prio.class", "idle")
	return errors.Join(c.limitMemory(l.memory), c.set("pids.max", l.pids), c.setCPU(idlePriority, l.cpus), c.restrictCPUs(l.cpus))
}

func (c *cgroup) enable(controller string) error {
	dir := c.dir(controller)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if c.unified { // systemd cannot disable a controller at the root while a child has it enabled
		for _, parent := range []string{cgroupRoot, dir} {
			if err := writeValue(parent+"/cgroup.subtree_control", "+"+controller); err != nil {
				return err
			}
		}
	}
	c.prefer("memory.use_hierarchy", 1) // must precede the first child
	return os.MkdirAll(filepath.Join(dir, builderLeaf), 0o755)
}

func (c *cgroup) limitMemory(bytes int64) error {
	if !hasController("memory") { // the node reports that, and the kernel kills a build before any service
		return nil
	}
	if c.unified {
		c.prefer("memory.swap.max", 0)
		return c.set("memory.max", bytes)
	}
	if err := c.set("memory.limit_in_bytes", bytes); err != nil {
		return err
	}
	c.prefer("memory.memsw.limit_in_bytes", bytes)
	c.prefer("memory.swappiness", 0)
	control, err := os.Open(c.file("memory.oom_control"))
	if err != nil {
		return err
	}
	defer control.Close()
	if c.oomEvents, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
		return err
	}
	return writeValue(c.dir("memory")+"/cgroup.event_control", fmt.Sprint(c.oomEvents, control.Fd()))
}

func (c *cgroup) add(pid int) (err error) {
	for _, name := range controllers() {
		err = errors.Join(err, writeValue(filepath.Join(c.dir(name), builderLeaf, "cgroup.procs"), pid))
	}
	return err
}

func (c *cgroup) outOfMemory() bool {
	if c.unified {
		return shim.OOMKilled(c.path)
	}
	ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(c.oomEvents), Events: unix.POLLIN}}, 0)
	return ready > 0
}

// nearlyOutOfMemory reports whether memory that cannot be reclaimed leaves almost no page cache. The
// kernel would then reread the build's programs from the node's disk for a long time before it kills.
func (c *cgroup) nearlyOutOfMemory(limit int64) bool {
	stat, prefix := readKernelFile(c.file("memory.stat")), "total_"
	if c.unified {
		prefix = ""
	}
	return findValue(stat, prefix+"active_anon ")+findValue(stat, prefix+"inactive_anon ") >= limit/100*97
}

// outOfPids needs several counters on older kernels. They have no peak, and count a refused fork only
// in the cgroup of the step, which disappears with it.
func (c *cgroup) outOfPids(limit int64) bool {
	if peak := readValue(c.file("pids.peak"), ""); peak > 0 {
		return peak >= limit
	}
	refused := func(file string) bool { return readValue(file, "max ") > 0 }
	return slices.ContainsFunc(c.childFiles("pids.events"), refused) || readValue(c.file("pids.current"), "") >= limit
}

func (c *cgroup) remove() error {
	if c.oomEvents >= 0 {
		unix.Close(c.oomEvents)
	}
	return removeCgroup(c.path)
}

// removeCgroup removes a cgroup and its children from all hierarchies, including those in which only
// the OCI runtime created it.
func removeCgroup(path string) (err error) {
	shim.KillGroup(path)
	for _, dir := range slices.Backward(cgroupDirs(path)) {
		if e := os.Remove(dir); !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// cgroupDirs lists parents before their children.
func cgroupDirs(path string) (dirs []string) {
	roots := []string{cgroupRoot + path}
	if !isUnified() {
		roots, _ = filepath.Glob(cgroupRoot + "/*" + path) // the pattern is valid
	}
	for _, root := range roots {
		_ = filepath.WalkDir(root, func(dir string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, dir)
			}
			return nil
		})
	}
	return dirs
}

// thaw lets steps die that the OCI runtime had frozen when it was killed. Version 2 needs no help.
func (c *cgroup) thaw() {
	for _, dir := range cgroupDirs(c.path) {
		_ = writeValue(dir+"/freezer.state", "THAWED") // exists in one hierarchy
	}
}

func writeValue(path string, value any) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(file, value)
	return errors.Join(err, file.Close())
}

// readKernelFile returns "" if the file cannot be read. It avoids os.Open, which adds the files of
// cgroups and sysfs to the runtime's poller. They are always ready, so each would wake another thread.
func readKernelFile(path string) string {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	file := os.NewFile(uintptr(fd), path)
	defer file.Close()
	text, _ := io.ReadAll(file)
	return string(text)
}

func readValue(path, prefix string) int64 { return findValue(readKernelFile(path), prefix) }

// findValue returns the number after the first line prefix that matches, or 0 if there is none.
func findValue(text, prefix string) int64 {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, _ := strconv.ParseInt(word, 10, 64)
			return n
		}
	}
	return 0
}
