package gitsync

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// The ways to reach a repository.
const (
	schemeLocal = "file"
	schemeHTTP  = "http"
	schemeHTTPS = "https"
	schemeSSH   = "ssh"
)

// location is where a repository is, taken apart and found harmless.
type location struct {
	scheme string
	user   string // may be empty
	host   string // with port for ssh; empty for files
	path   string // absolute for files, as the server wants it for ssh
	url    *url.URL
	push   bool // sessions push instead of fetching
}

// String returns the address without a user name.
func (l location) String() string {
	switch {
	case l.url != nil:
		return l.url.String()
	case l.scheme == schemeLocal:
		return l.path
	}
	return l.host + ":" + l.path
}

const maxURL = 2048

var (
	// A repository's path on a server becomes a word of a shell's command line there.
	serverPath = lazyregexp.New(`^[\pL\pN._~/+@%:=,-][\pL\pN._~/+@%:=, -]*$`)
	scpLike    = lazyregexp.New(`^(?:([A-Za-z0-9._-]+)@)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+):([^:].*)$`)
	hostName   = lazyregexp.New(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)
	userName   = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9._-]*$`)
)

var errURL = errors.New("use https://HOST/PATH, ssh://USER@HOST/PATH, USER@HOST:PATH, or the absolute path of a local repository")

// parseURL takes a repository's address apart.
func parseURL(raw string) (location, error) {
	switch {
	case raw == "":
		return location{}, fmt.Errorf("repository URL is empty: %w", errURL)
	case len(raw) > maxURL:
		return location{}, fmt.Errorf("repository URL is longer than %d bytes", maxURL)
	case strings.HasPrefix(raw, "-"):
		return location{}, fmt.Errorf("repository URL %q begins with '-': %w", raw, errURL)
	case strings.ContainsFunc(raw, func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xfffd }):
		return location{}, fmt.Errorf("repository URL %q contains control characters", raw)
	case strings.Contains(raw, "://"):
		return parseFullURL(raw)
	case strings.HasPrefix(raw, "/"):
		return localPath(raw)
	}

	if m := scpLike.FindStringSubmatch(raw); m != nil && !strings.Contains(m[2], "/") {
		return sshLocation(m[1], strings.Trim(m[2], "[]"), "22", m[3])
	}
	return location{}, fmt.Errorf("invalid repository URL %q: %w", raw, errURL)
}

func parseFullURL(raw string) (location, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return location{}, fmt.Errorf("invalid repository URL: %w", errURL) // the cause would repeat a password
	}
	if _, has := u.User.Password(); has {
		return location{}, fmt.Errorf("repository URL for %s contains a password: pass it with --git-token-file instead", u.Host)
	}
	if u.RawQuery != "" || u.Fragment != "" || u.ForceQuery {
		return location{}, fmt.Errorf("repository URL %q has a query or a fragment: remove it", raw)
	}

	switch scheme := strings.ToLower(u.Scheme); scheme {
	case schemeLocal:
		if u.Host != "" && u.Host != "localhost" {
			return location{}, fmt.Errorf("repository URL %q has the host %q: use file:///PATH", raw, u.Host)
		}
		return localPath(u.Path)
	case schemeHTTP, schemeHTTPS:
		return httpLocation(scheme, u)
	case schemeSSH:
		port := u.Port()
		if port == "" {
			port = "22"
		}
		// "/~/repo" asks for a path below the user's home.
		return sshLocation(u.User.Username(), u.Hostname(), port, strings.TrimPrefix(u.Path, "/~/"))
	case "git":
		return location{}, fmt.Errorf("repository URL %q: git:// does not authenticate the server: use https or ssh", raw)
	default:
		return location{}, fmt.Errorf("repository URL %q has the unsupported scheme %q: %w", raw, u.Scheme, errURL)
	}
}

func localPath(path string) (location, error) {
	if !filepath.IsAbs(path) {
		return location{}, fmt.Errorf("repository path %q is not absolute", path)
	}
	return location{scheme: schemeLocal, path: filepath.Clean(path)}, nil
}

func httpLocation(scheme string, u *url.URL) (location, error) {
	if !validHost(u.Hostname()) {
		return location{}, fmt.Errorf("repository URL has no valid host name: %q", u.Hostname())
	}
	if err := checkServerPath(u.Path); err != nil {
		return location{}, err
	}
	base := &url.URL{Scheme: scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")}
	return location{scheme: scheme, user: u.User.Username(), host: u.Host, path: base.Path, url: base}, nil
}

func sshLocation(user, host, port, path string) (location, error) {
	if user == "" {
		user = "git"
	}
	if !userName.MatchString(user) {
		return location{}, fmt.Errorf("invalid ssh user name %q", user)
	}
	if !validHost(host) {
		return location{}, fmt.Errorf("repository URL has no valid host name: %q", host)
	}
	if err := checkServerPath(path); err != nil {
		return location{}, err
	}
	return location{scheme: schemeSSH, user: user, host: net.JoinHostPort(host, port), path: path}, nil
}

func validHost(host string) bool {
	return hostName.MatchString(host) || net.ParseIP(host) != nil
}

func checkServerPath(path string) error {
	switch {
	case path == "" || path == "/":
		return errors.New("repository URL has no path")
	case strings.HasPrefix(path, "-") || !serverPath.MatchString(path):
		return fmt.Errorf("repository path %q contains invalid characters: only letters, digits and ._~/+@%%:=,- are allowed", path)
	}
	for segment := range strings.SplitSeq(path, "/") {
		if segment == ".." {
			return fmt.Errorf("repository path %q contains '..'", path)
		}
	}
	return nil
}

// checkBranch refuses a branch or tag that git would refuse too.
func checkBranch(branch string) error {
	if branch == "" {
		return nil
	}
	name := refNames(branch)[0]
	if strings.HasPrefix(branch, "-") || len(branch) > 200 || strings.Count(string(name), "/") < 2 || name.Validate() != nil {
		return fmt.Errorf("invalid branch name %.200q: specify a branch or tag, such as main or v1.2.3", branch)
	}
	return nil
}
