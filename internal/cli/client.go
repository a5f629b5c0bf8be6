package cli

import (
	"bufio"
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/manager/api/frames"
)

// Client asks one daemon.
type Client struct {
	app   *App
	host  string // for people
	base  *url.URL
	token string    // of a user; empty on a socket
	job   *jobToken // in place of a user's token
	http  *http.Client
	saved contexts.Context // the context that it is of, if any
	stale bool             // it was said that answers are
	hung  atomic.Bool      // a warning that the daemon hangs has been printed
}

// Limits on what is read from a daemon.
const (
	MaxAnswer   = 256 << 20
	maxLine     = 4 << 20
	dialTimeout = 5 * time.Second
)

// Get reads one JSON value.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	return c.Call(ctx, http.MethodGet, path, query, nil, "", out)
}

// Post sends one JSON value and reads another.
func (c *Client) Post(ctx context.Context, path string, in, out any) error {
	data, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	return c.Call(ctx, http.MethodPost, path, nil, bytes.NewReader(data), "application/json", out)
}

// Call sends a request with a body of some kind, and reads one JSON value.
func (c *Client) Call(ctx context.Context, method, path string, query url.Values, in io.Reader, kind string, out any) error {
	answer, err := c.Send(ctx, method, path, query, in, http.Header{"Content-Type": {kind}})
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(io.LimitReader(answer.Body, MaxAnswer)).Decode(out); err != nil {
		return fmt.Errorf("read daemon response: %w", err)
	}
	return nil
}

// Send returns an answer that is no error; the caller closes its body.
func (c *Client) Send(ctx context.Context, method, path string, query url.Values, in io.Reader, header http.Header) (*http.Response, error) {
	address := url.URL{Scheme: c.base.Scheme, Host: c.base.Host, RawQuery: query.Encode()}
	if name := c.app.Environment; name != "" && control.FiltersByEnvironment(method, path) {
		address.RawQuery = strings.TrimPrefix(address.RawQuery+"&"+url.Values{control.EnvironmentFilter: {name}}.Encode(), "&")
	}
	request, err := http.NewRequestWithContext(ctx, method, address.JoinPath(path).String(), in) // callers have escaped the path
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	for name, values := range header {
		if values[0] != "" {
			request.Header[name] = values
		}
	}
	token := c.token
	if c.job != nil {
		if token, err = c.job.current(ctx); err != nil {
			return nil, err
		}
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := c.do(request)
	if err != nil && ctx.Err() != nil { // err cannot tell: a dial timeout also matches context.DeadlineExceeded
		return nil, err
	}
	if err != nil {
		return nil, c.unreachable(err)
	}
	c.noteStale(answer)
	if warning := answer.Header.Get("Gitswarm-Warning"); warning != "" {
		fmt.Fprintln(c.app.Stderr, "warning:", warning)
	}
	c.followAuthority(ctx, answer)
	if answer.StatusCode < http.StatusBadRequest {
		return answer, nil
	}
	defer answer.Body.Close()
	return nil, c.explainSkew(ctx, path, refusal(answer))
}

// noteStale says once that no leader stands behind an answer.
func (c *Client) noteStale(answer *http.Response) {
	since := answer.Header.Get(forward.StaleHeader)
	if since == "" || c.stale {
		return
	}
	c.stale = true
	when := ""
	if at, err := time.Parse(time.RFC3339, since); err == nil && !at.IsZero() {
		when = ", as of " + Ago(time.Now(), at)
	}
	hint := " → gitswarm status"
	if strings.HasSuffix(answer.Request.URL.Path, "/v1/status") {
		hint = ""
	}
	fmt.Fprintf(c.app.Stderr, "stale: the cluster has no leader; showing one manager's last known state%s%s\n", when, hint)
}

// refusal decodes an error response. If it is not from an API operation, the result has no Title.
func refusal(answer *http.Response) *failure.Failure {
	failed := new(failure.Failure)
	data, err := io.ReadAll(io.LimitReader(answer.Body, maxLine))
	if err != nil || json.Unmarshal(data, failed) != nil || failed.Status == 0 {
		return &failure.Failure{Status: answer.StatusCode, Detail: fmt.Sprintf("daemon returned %s: %s", answer.Status, FirstLine(data))}
	}
	return failed
}

// FirstLine is cut after a whole word, and says so: half a command would be another one.
func FirstLine(data []byte) string {
	const most = 200
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if len(line) <= most {
		return string(line)
	}
	end := bytes.LastIndexByte(line[:most+1], ' ')
	if end < 0 {
		return shorten.Bytes(string(line), most)
	}
	return strings.TrimSuffix(shorten.Prefix(string(line), end), " ") + " …"
}

// ErrUnreachable is wrapped by what a daemon that cannot be asked gives.
var ErrUnreachable = errors.New("daemon is not reachable")

// unreachable says why a daemon cannot be asked, and what to do.
func (c *Client) unreachable(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	if IsSSH(c.host) {
		return c.sshFailure(err)
	}
	remedy := "run `gitswarm doctor` to check this host"
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, &unknown) && c.saved.CA != "":
		remedy = fmt.Sprintf("the cluster's CA was rotated (`gitswarm cluster rotate-ca`) or the connection is being intercepted; get the new pin with `gitswarm cluster inspect` on a manager, then run `gitswarm context add %s --replace --ca-pin PIN`", c.saved.Name)
	case strings.HasPrefix(c.host, "https:") && errors.Is(err, context.DeadlineExceeded):
		remedy = "check that the manager is running, and that no firewall blocks its port"
	case strings.HasPrefix(c.host, "https:") && (errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH)):
		remedy = "check the address, and that the remote API is enabled; if this manager is down or was removed, use another one"
		if c.saved.Name != "" {
			remedy += fmt.Sprintf(": `gitswarm context add %s --replace --host https://HOST`", c.saved.Name)
		}
	case strings.HasPrefix(c.host, "https:"):
		remedy = "check the address with `gitswarm context ls`, and pass the CA fingerprint with --ca-pin; `gitswarm cluster inspect` on a manager prints it. " +
			"The API's domain needs no pin, but a trusted certificate on port 443: see `gitswarm cert ls`"
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		remedy = "the daemon is not running: start it with `systemctl start gitswarm` or `gitswarm daemon`, or set GITSWARM_HOST"
	case errors.Is(err, fs.ErrPermission):
		remedy = "no permission to use the socket: " + socketAdvice()
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		err = cause.Err
	}
	return fmt.Errorf("connect to %s: %w: %w (%s)", c.host, ErrUnreachable, err, remedy)
}

// Stream calls line for each line of an answer. A stream that the daemon broke
// off ends with the error that it gave, or with errStreamEnded.
func (c *Client) Stream(ctx context.Context, path string, query url.Values, line func([]byte) error) error {
	return c.StreamFrom(ctx, http.MethodGet, path, query, nil, line)
}

// StreamFrom is stream of an answer to another method; in is what it sends, or
// nil.
func (c *Client) StreamFrom(ctx context.Context, method, path string, query url.Values, in any, line func([]byte) error) error {
	var sent io.Reader
	var header http.Header
	if in != nil {
		data, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("encode request: %w", err)
		}
		sent, header = bytes.NewReader(data), http.Header{"Content-Type": {"application/json"}}
	}
	answer, err := c.Send(ctx, method, path, query, sent, header)
	if err != nil {
		return err
	}
	defer answer.Body.Close()

	lines := bufio.NewScanner(answer.Body)
	lines.Buffer(make([]byte, 64<<10), maxLine)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		return bufio.ScanLines(data, atEOF && lines.Err() == nil) // a broken stream may end within a line
	})
	for lines.Scan() {
		var broken control.Broken
		if bytes.HasPrefix(lines.Bytes(), []byte(`{"error":`)) && json.Unmarshal(lines.Bytes(), &broken) == nil && broken.Error != nil {
			return broken.Error
		}
		if err := line(lines.Bytes()); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrStreamEnded, err)
	}
	return nil
}

// ErrStreamEnded says that a stream broke off: the daemon may be restarting.
var ErrStreamEnded = errors.New("the daemon closed the stream")

// Upgrade starts a process and returns the connection that frames travel on.
func (c *Client) Upgrade(ctx context.Context, path string, request any) (io.ReadWriteCloser, error) {
	data, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	answer, err := c.Send(ctx, http.MethodPost, path, nil, bytes.NewReader(data), http.Header{
		"Content-Type": {"application/json"}, "Connection": {"Upgrade"}, "Upgrade": {frames.Protocol},
	})
	if err != nil {
		return nil, err
	}
	conn, ok := answer.Body.(io.ReadWriteCloser)
	if answer.StatusCode != http.StatusSwitchingProtocols || !ok {
		answer.Body.Close()
		return nil, fmt.Errorf("start process: daemon returned %s", answer.Status)
	}
	return conn, nil
}
