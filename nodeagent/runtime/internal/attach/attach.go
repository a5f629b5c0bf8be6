// Package attach carries a client's standard files and environment from the daemon to the first process of
// a container that waits for its program. It does not start the program.
package attach

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// SocketSuffix is appended to the path of a shim's socket. The first process accepts connections there.
const SocketSuffix = ".run"

// Send sends the environment and the standard files. If a file is nil, those before it must be nil too.
func Send(conn *net.UnixConn, stdio [3]*os.File, env []string) error {
	var fds []int
	for _, f := range stdio {
		if f != nil {
			fds = append(fds, int(f.Fd()))
		}
	}
	text := strings.Join(env, "\x00")
	size := binary.BigEndian.AppendUint32(nil, uint32(len(text)))
	if _, _, err := conn.WriteMsgUnix(size, unix.UnixRights(fds...), nil); err != nil {
		return err
	}
	_, err := io.WriteString(conn, text)
	return err
}

// Receive reads what Send sent. The files are close-on-exec, and -1 stands for one that was nil.
func Receive(conn *os.File) (stdio [3]int, env []string, err error) {
	size, rights := make([]byte, 4), make([]byte, unix.CmsgSpace(4*len(stdio)))
	n, rightsSize, _, _, err := unix.Recvmsg(int(conn.Fd()), size, rights, unix.MSG_CMSG_CLOEXEC|unix.MSG_WAITALL)
	if err != nil {
		return stdio, nil, err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:rightsSize])
	if err != nil || n < len(size) || len(messages) != 1 {
		return stdio, nil, errors.Join(errors.New("no standard files were sent"), err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) > len(stdio) {
		return stdio, nil, errors.Join(errors.New("unexpected files were sent"), err)
	}
	stdio = [3]int{-1, -1, -1}
	copy(stdio[len(stdio)-len(fds):], fds)
	text := make([]byte, binary.BigEndian.Uint32(size))
	_, err = io.ReadFull(conn, text)
	return stdio, strings.Split(string(text), "\x00"), err
}
