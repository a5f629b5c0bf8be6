package compose

import "golang.org/x/sys/unix"

// alive reports whether the process has not ended, which may be for want of
// memory.
func (c *child) alive() bool {
	var ended unix.Siginfo
	err := unix.Waitid(unix.P_PID, c.cmd.Process.Pid, &ended, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return err == nil && ended.Signo == 0
}
