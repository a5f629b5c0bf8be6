package pullrequests

import (
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

// UntrustedTree is a tree from an untrusted author, such as a fork. It is read without decryption keys,
// because the author could otherwise make a plan reveal the contents of an encrypted file.
type UntrustedTree struct{ compose.Tree }

// Open always returns an error instead of decrypting the file.
func (UntrustedTree) Open(string, []byte) ([]byte, error) {
	return nil, &compose.Unusable{Text: "is encrypted and is not decrypted for a pull request from a fork; review the commit, then run `gitswarm plan`"}
}

// ReadFile refuses the files of submodules. A submodule may be private although the repository is not.
func (t UntrustedTree) ReadFile(name string, limit int64) ([]byte, error) {
	for dir := path.Dir(name); dir != "." && dir != "/"; dir = path.Dir(dir) {
		entries, err := t.ReadDir(path.Dir(dir))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(entries, func(e compose.Entry) bool { return e.Submodule && e.Name == path.Base(dir) }) {
			return nil, &compose.Unusable{Text: "is in a submodule, which is not read for a pull request from a fork; review the commit, then run `gitswarm plan`"}
		}
	}
	return t.Tree.ReadFile(name, limit)
}

// Elsewhere returns the first service of an untrusted stack whose image is on an unknown registry.
// The known registries are Docker Hub, the configured registries, and the registries of the stacks
// in the used argument.
//
// Resolving an image on an unknown registry would let the author make the managers connect to any
// host on their network (SSRF).
func Elsewhere(stack *swarm.Stack, registries []swarm.Registry, used []*swarm.Stack) (service, image string) {
	known := []string{"docker.io"}
	for _, registry := range registries {
		known = append(known, registry.Host)
	}
	for _, other := range used {
		for _, service := range other.Services {
			known = append(known, previews.Registry(service.Task.Image))
		}
	}
	for _, service := range stack.Services {
		if service.Build == nil && !service.InheritsImage() && !slices.Contains(known, previews.Registry(service.Task.Image)) {
			return service.Name, service.Task.Image
		}
	}
	return "", ""
}
