package swarm

import (
	"strings"
	"time"
)

// DockerHub is the registry of images whose names begin with none.
const DockerHub = "docker.io"

// Registry is what the cluster knows of a container registry: how it is
// reached, and by whose credential.
type Registry struct {
	Host       string    `cbor:"1,keyasint,omitempty"` // "ghcr.io", "registry.example.org:5000"; Docker Hub is "docker.io"
	Username   string    `cbor:"2,keyasint,omitempty"` // of the credential, for people
	Credential Digest    `cbor:"3,keyasint,omitempty"` // sealed blob: Credential; empty asks without one
	PlainHTTP  bool      `cbor:"4,keyasint,omitempty"` // it has no TLS
	Authority  []byte    `cbor:"5,keyasint,omitempty"` // PEM: certificates that are trusted for it beside the machine's
	Changed    time.Time `cbor:"6,keyasint,omitzero"`
	Mirror     string    `cbor:"7,keyasint,omitempty"` // "mirror.example.org:5000/hub": its images are pulled from there, as that registry says
}

// RegistryAccess is a Registry as whoever pulls from it needs it. It is secret,
// and lies on no node's disk.
type RegistryAccess struct {
	Username  string  `cbor:"1,keyasint,omitempty"`
	Password  string  `cbor:"2,keyasint,omitempty"` // without a Username it is an identity token
	PlainHTTP bool    `cbor:"3,keyasint,omitempty"`
	Authority []byte  `cbor:"4,keyasint,omitempty"` // PEM
	Mirror    *Mirror `cbor:"5,keyasint,omitempty"`
}

// Mirror is another registry that has a registry's images.
type Mirror struct {
	Address string         `cbor:"1,keyasint,omitempty"` // "HOST[:PORT][/PATH]"
	Access  RegistryAccess `cbor:"2,keyasint,omitzero"`  // to the mirror
}

// Pulled says by which name and access an image is pulled whose registry is reached
// so. The name is a full one: "docker.io/library/nginx:1.27".
func (a RegistryAccess) Pulled(image string) (string, RegistryAccess) {
	if a.Mirror == nil {
		return image, a
	}
	_, repository, _ := strings.Cut(image, "/")
	return a.Mirror.Address + "/" + repository, a.Mirror.Access
}

// PullRequest asks a node for an image before it has a task that needs it.
type PullRequest struct {
	Image    string         `cbor:"1,keyasint,omitempty"`
	Manifest Digest         `cbor:"2,keyasint,omitempty"`
	Access   RegistryAccess `cbor:"3,keyasint,omitzero"`
}

// Same reports whether both are one way to the registry.
func (a RegistryAccess) Same(b RegistryAccess) bool {
	return a.Username == b.Username && a.Password == b.Password && a.PlainHTTP == b.PlainHTTP && string(a.Authority) == string(b.Authority)
}

// RegistryHost is how a registry is known, whatever way its address is written:
// without scheme and path, in lower case, Docker Hub under one name.
func RegistryHost(address string) string {
	if _, rest, found := strings.Cut(address, "://"); found {
		address = rest
	}
	host, _, _ := strings.Cut(address, "/")
	switch host = strings.ToLower(host); host {
	case "index.docker.io", "registry-1.docker.io":
		return DockerHub
	}
	return host
}

// SplitImage cuts an image reference into parts that keep their separators, such as "nginx", ":1.29" and "".
func SplitImage(image string) (repository, tag, digest string) {
	if at := strings.IndexByte(image, '@'); at >= 0 {
		image, digest = image[:at], image[at:]
	}
	if at := strings.LastIndexByte(image, ':'); at > strings.LastIndexByte(image, '/') {
		image, tag = image[:at], image[at:]
	}
	return image, tag, digest
}

// RepositoryOf returns an image reference without its tag and digest.
func RepositoryOf(image string) string {
	repository, _, _ := SplitImage(image)
	return repository
}

// RegistryOf is the RegistryHost of an image's name. As docker has it, what
// stands before the first slash is a registry if it looks like a host.
func RegistryOf(image string) string {
	first, _, found := strings.Cut(image, "/")
	if !found || first != "localhost" && !strings.ContainsAny(first, ".:") && first == strings.ToLower(first) {
		return DockerHub
	}
	return RegistryHost(first)
}
