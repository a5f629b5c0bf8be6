package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// probeScript prints facts about a host as NAME=VALUE lines. It uses root's PATH, because the PATH
// of other users may lack the sbin directories. It runs systemctl as root, because without D-Bus
// systemd accepts no other user.
const probeScript = `PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
echo "system=$(uname -s)"
echo "machine=$(uname -m)"
echo "hostname=$(uname -n)"
[ ! -e /usr/bin/gitswarm ] || echo packaged=yes
[ ! -e /usr/local/bin/gitswarm ] || echo unpackaged=yes
as=
if [ "$(id -u)" = 0 ]; then echo root=yes; elif sudo -n true 2>/dev/null; then echo root=sudo; as="sudo -n"; fi
[ ! -d /run/systemd/system ] || echo systemd=yes
if command -v dpkg >/dev/null && command -v apt-get >/dev/null; then echo packages=deb; elif command -v rpm >/dev/null; then echo packages=rpm; fi
if gitswarm version >/dev/null 2>&1 && $as systemctl cat gitswarm.service >/dev/null 2>&1; then echo installed=yes; fi
if $as systemctl --quiet is-active gitswarm.service 2>/dev/null; then echo active=yes; fi
`

// facts holds the parsed output of probeScript.
type facts map[string]string

func parseFacts(text string) facts {
	found := facts{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			found[name] = value
		}
	}
	return found
}

// arch returns the host's architecture as a GOARCH value.
func (f facts) arch() string {
	switch f["machine"] {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	}
	return f["machine"]
}

// checkRequirements returns an error with a suggested fix if gitswarm cannot be installed on the
// host.
func (f facts) checkRequirements(user string) error {
	switch {
	case f["system"] != "Linux":
		return fmt.Errorf("the host runs %s, but gitswarm needs Linux", f["system"])
	case f["root"] == "":
		return fmt.Errorf("%s is not root and has no passwordless sudo; connect as root@…, or allow sudo in /etc/sudoers.d", user)
	case f["systemd"] == "":
		return fmt.Errorf("the host has no systemd to run the daemon; install gitswarm manually and run `gitswarm join` there")
	}
	return nil
}

// archNames maps a GOARCH value to the architecture names used in package file names.
var archNames = map[string][]string{"amd64": {"amd64", "x86_64"}, "arm64": {"arm64", "aarch64"}}

// selectPackage picks the file for the host's architecture from the output of `make packages`. It
// prefers the host's native package format and falls back to the tarball. Of several versions, it takes
// the newest.
func (f facts) selectPackage(names []string) (string, error) {
	names = slices.SortedFunc(slices.Values(names), func(a, b string) int { return strings.Compare(versionKey(b), versionKey(a)) })
	for _, ext := range []string{"." + f["packages"], tarball} {
		for _, name := range names {
			base := filepath.Base(name)
			if strings.HasSuffix(base, ext) && slices.ContainsFunc(archNames[f.arch()], func(arch string) bool { return strings.Contains(base, arch) }) {
				return name, nil
			}
		}
	}
	return "", fmt.Errorf("no package for architecture %s among %s (build one with `GOARCH=%s make packages`)",
		f["machine"], strings.Join(names, ", "), f.arch())
}

var digits = regexp.MustCompile(`\d+`)

// versionKey makes file names sort by version: 1.9.0, 1.10.0~rc.1, 1.10.0, 1.10.0+4. In the name of a
// published file, a dot replaces the tilde.
func versionKey(name string) string {
	padded := digits.ReplaceAllStringFunc(name, func(number string) string { return fmt.Sprintf("%012s", number) })
	return strings.NewReplacer("~", "\x00", ".rc.", "\x00rc.", "+", "\x7f").Replace(padded)
}

// listPackages returns the files that --package refers to. For a directory, these are the packages
// in it. Otherwise it is the named file.
func listPackages(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("find the package: %w", err)
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	names, err := filepath.Glob(filepath.Join(path, "gitswarm*"))
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("no packages found in %s; build them with `make packages`", path)
	}
	return names, err
}
