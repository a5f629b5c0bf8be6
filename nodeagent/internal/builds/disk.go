package builds

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	blockSize      = 4096
	loopControl    = "/dev/loop-control"
	ioctlTrim      = 0xc0185879 // FITRIM of linux/fs.h
	releaseTimeout = 10 * time.Second
	fullBelow      = 4 << 20 // free bytes; ext4 refuses writes shortly before it reaches zero
)

// Paths on a build's disk.
const (
	stateDir    = "state" // the builder's cache
	workDir     = "work"  // removed after each build
	sourceDir   = workDir + "/source"
	outputDir   = workDir + "/output"
	tempDir     = workDir + "/tmp"
	resolvFile  = workDir + "/resolv.conf"
	ballastFile = workDir + "/ballast"
)

// disk is an ext4 file system in a sparse file. Unlike a quota, that works on any host file system.
// The mount is not attached to any directory, so the kernel releases it and its loop device when the
// daemon dies.
type disk struct {
	*os.Root
	image  string
	device string
	dir    *os.File // the root directory

	restoreQueue func()
}

func findMkfs() (string, error) {
	for _, name := range []string{"mkfs.ext4", "/sbin/mkfs.ext4"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("mkfs.ext4 is not installed: install the package e2fsprogs")
}

func checkDiskSupport() error {
	if _, err := findMkfs(); err != nil {
		return err
	}
	if err := unix.Access(loopControl, unix.W_OK); err != nil {
		return fmt.Errorf("loop devices are not available (%w): run `modprobe loop`", err)
	}
	fd, err := unix.Fsopen("ext4", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("ext4 cannot be mounted (%w): builds need Linux 5.2 or later with ext4", err)
	}
	return unix.Close(fd)
}

// checkFreeLoop fails in a container that has the control device, but not the devices that it hands out.
func checkFreeLoop() error {
	loop, err := openFreeLoop()
	if err != nil {
		return fmt.Errorf("loop devices are not available (%w): if this host is a container, give it access to /dev/loop*", err)
	}
	return loop.Close()
}

func openFreeLoop() (*os.File, error) {
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, err
	}
	return os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
}

// formatDisk creates an image. It has no journal, because it is discarded after a crash.
func formatDisk(ctx context.Context, image string, size int64) error {
	mkfs, err := findMkfs()
	if err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size)); err != nil {
		return err
	}
	output, err := exec.CommandContext(ctx, mkfs, "-qF", "-m0", "-b4096", "-I256", "-i16384",
		"-O", "^has_journal,^resize_inode,sparse_super2", "-E", "lazy_itable_init=1,nodiscard,num_backup_sb=0", image).CombinedOutput()
	if err != nil {
		return fmt.Errorf("run %s: %w: %s", mkfs, err, bytes.TrimSpace(output))
	}
	return nil
}

func mountDisk(image string) (*disk, error) {
	loop, err := attachLoop(image)
	if err != nil {
		return nil, fmt.Errorf("attach a loop device: %w", err)
	}
	defer loop.Close()
	mount, err := mountDetached(loop.Name())
	if err != nil {
		return nil, fmt.Errorf("mount %s: %w", loop.Name(), err)
	}
	defer unix.Close(mount)
	d := &disk{image: image, device: loop.Name()}
	if d.Root, err = os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", mount)); err != nil {
		return nil, err
	}
	if d.dir, err = d.Open("."); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.restoreQueue = limitQueue(d.device)
	return d, nil
}

func mountDetached(device string) (int, error) {
	config, err := unix.Fsopen("ext4", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, err
	}
	defer unix.Close(config)
	if err := errors.Join(
		unix.FsconfigSetString(config, "source", device),
		unix.FsconfigSetFlag(config, "nobarrier"),     // a build's fsync must not flush the host's disk
		unix.FsconfigSetFlag(config, "noinit_itable"), // keeps the image sparse
		unix.FsconfigCreate(config),
	); err != nil {
		return 0, err
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NOATIME)
}

// attachLoop returns a loop device that detaches itself after its last use, and keeps the image
// locked until then.
func attachLoop(image string) (*os.File, error) {
	file, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_SH); err != nil {
		return nil, err
	}
	for attempt := 0; ; attempt++ {
		loop, err := openFreeLoop()
		if err != nil {
			return nil, err
		}
		if err = configureLoop(int(loop.Fd()), int(file.Fd())); err == nil {
			return loop, nil
		}
		loop.Close()
		if !errors.Is(err, unix.EBUSY) || attempt == 100 { // busy if another program took it first
			return nil, err
		}
	}
}

// configureLoop asks for direct I/O, so that a build's data is not cached a second time outside its
// memory limit.
func configureLoop(loop, file int) error {
	info := unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}
	err := unix.IoctlLoopConfigure(loop, &unix.LoopConfig{Fd: uint32(file), Size: blockSize, Info: info})
	if !errors.Is(err, unix.EINVAL) { // before Linux 5.8
		return err
	}
	if err := unix.IoctlSetInt(loop, unix.LOOP_SET_FD, file); err != nil {
		return err
	}
	if err := unix.IoctlLoopSetStatus64(loop, &info); err != nil {
		return errors.Join(err, unix.IoctlSetInt(loop, unix.LOOP_CLR_FD, 0))
	}
	_ = unix.IoctlSetInt(loop, unix.LOOP_SET_DIRECT_IO, 1) // not every file system supports it
	return nil
}

// prepare creates a build's directories and leaves at most limit bytes free. The rest is allocated
// to a file that is never written, and therefore takes no space on the host.
func (d *disk) prepare(limit int64) error {
	for _, dir := range []string{stateDir, sourceDir, outputDir, tempDir} {
		if err := d.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(d.dir.Fd()), &stat); err != nil {
		return err
	}
	ballast, err := d.Create(ballastFile)
	if err != nil {
		return err
	}
	defer ballast.Close()
	return unix.Fallocate(int(ballast.Fd()), 0, 0, max(int64(stat.Bavail)*blockSize-limit, 1))
}

func (d *disk) full() bool {
	var stat unix.Statfs_t
	return unix.Fstatfs(int(d.dir.Fd()), &stat) == nil && (stat.Bavail*blockSize < fullBelow || stat.Ffree == 0)
}

// compact removes everything but the cache, and returns the free blocks to the host.
func (d *disk) compact() error {
	if err := errors.Join(d.RemoveAll(workDir), unix.Syncfs(int(d.dir.Fd()))); err != nil {
		return err
	}
	span := struct{ start, length, minExtent uint64 }{length: math.MaxUint64}
	// If the host cannot punch holes, the image grows until it is evicted.
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, d.dir.Fd(), ioctlTrim, uintptr(unsafe.Pointer(&span)))
	return nil
}

// unmount returns when the loop device is free and the image is on stable storage.
func (d *disk) unmount() error {
	d.restoreQueue()
	if err := errors.Join(d.dir.Close(), d.Close()); err != nil {
		return err
	}
	file, err := os.Open(d.image)
	if err != nil {
		return err
	}
	defer file.Close()
	for start := time.Now(); unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil; time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > releaseTimeout {
			return fmt.Errorf("%s is still in use", d.device)
		}
	}
	return file.Sync()
}

// empty removes the files of a disk that is about to be deleted. That drops their dirty pages, which
// unmounting would write.
func (d *disk) empty() error {
	return errors.Join(d.RemoveAll(workDir), d.RemoveAll(stateDir))
}
