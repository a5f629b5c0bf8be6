package sshconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"

	"github.com/gitswarm/gitswarm/internal/util/tunnel"
)

// Serve is the server's side of a Dialer. It connects to the socket as the SSH user, so the socket's
// permissions apply and the daemon knows who is calling.
func Serve(ctx context.Context, stdin io.Reader, stdout io.Writer, socket string) error {
	dial := func(ctx context.Context) (tunnel.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, fmt.Errorf("%w; start the daemon on the server with `sudo systemctl start gitswarm`", err)
		}
		return conn.(*net.UnixConn), nil
	}
	switch conn, err := dial(ctx); {
	case err == nil:
		conn.Close()
	case errors.Is(err, fs.ErrPermission): // only a new login can fix it, whereas a daemon may be restarting
		return fmt.Errorf("no permission to use %s; on the server, run `sudo usermod -aG gitswarm %s`", socket, cmp.Or(os.Getenv("USER"), "USER"))
	}
	if _, err := io.WriteString(stdout, greeting); err != nil {
		return err
	}
	tunnel.Serve(ctx, stdin, stdout, dial)
	return nil
}
