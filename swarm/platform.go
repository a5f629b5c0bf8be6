package swarm

import (
	"cmp"
	"strings"
)

// architectures maps the other names that Docker accepts for an architecture, including uname's, to
// those of Go and of images, which nodes report.
var architectures = map[string]string{
	"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64", "i386": "386", "i686": "386",
	"armhf": "arm", "armel": "arm", "armv6l": "arm", "armv7l": "arm",
}

// unameMachines are the names by which Docker's nodes report their architecture.
var unameMachines = map[string]string{"amd64": "x86_64", "arm64": "aarch64", "386": "i686", "arm": "armv7l"}

func normalizeArch(arch string) string {
	arch = strings.ToLower(arch)
	return cmp.Or(architectures[arch], arch)
}

// Platform is a platform as a user or an image spells it. A part that was left out is empty.
type Platform struct{ OS, Arch, Variant string }

// ParsePlatform splits OS, OS/ARCH[/VARIANT] or ARCH[/VARIANT].
func ParsePlatform(text string) (p Platform) {
	first, rest, more := strings.Cut(text, "/")
	switch normalizeArch(first) {
	case "linux", "windows", "darwin":
	case "386", "amd64", "arm", "arm64", "loong64", "mips64le", "ppc64le", "riscv64", "s390x":
		return Platform{Arch: first, Variant: rest}
	default:
		if !more {
			return Platform{Arch: first}
		}
	}
	p.OS = first
	p.Arch, p.Variant, _ = strings.Cut(rest, "/")
	return p
}

// Name returns the platform as nodes describe themselves: "linux/amd64". Nodes have no variants.
func (p Platform) Name() string {
	return strings.ToLower(cmp.Or(p.OS, "linux")) + "/" + normalizeArch(p.Arch)
}
