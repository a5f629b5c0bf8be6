package imageedit

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/sops"
)

// maxFileSize is the loader's limit for Compose files, env files and gitswarm.yaml, in bytes.
const maxFileSize = 1 << 20

// overlay is a tree with edits applied. It records which files are read: those are the ones in
// which an image can be written.
type overlay struct {
	compose.Tree
	opener     compose.Opener // nil if there is no key
	edits      map[string][]byte
	imagesOnly bool // Compose files are reduced to the keys that determine images

	plain     map[string][]byte
	encrypted map[string]bool
}

func newOverlay(tree compose.Tree, edits map[string][]byte) *overlay {
	opener, _ := tree.(compose.Opener)
	return &overlay{Tree: tree, opener: opener, edits: edits, plain: map[string][]byte{}, encrypted: map[string]bool{}}
}

// ReadFile implements compose.Tree.
func (o *overlay) ReadFile(path string, limit int64) (data []byte, err error) {
	if data = o.edits[path]; data == nil {
		if data, err = o.Tree.ReadFile(path, limit); err != nil {
			return nil, err
		}
	}
	if sops.Recognise(data) { // the MAC also covers the values that sops leaves readable
		o.encrypted[path] = true
		return data, nil
	}
	o.plain[path] = data
	if o.imagesOnly {
		return reduceToImages(data), nil
	}
	return data, nil
}

// withOpener returns the overlay as a tree that decrypts files if the underlying tree does.
func (o *overlay) withOpener() compose.Tree {
	if o.opener == nil {
		return o
	}
	return struct {
		compose.Tree
		compose.Opener
	}{o, o.opener}
}

// opaque reports whether not even the names of the variables in a file are known.
func (o *overlay) opaque(path string) bool {
	from := files.Confine(o.Tree)
	data, _ := from.Read(path, maxFileSize) // the loader has reported any error
	return o.opener == nil && from.Encrypted[path] && len(data) == 0
}

func (o *overlay) readAny(paths map[string][]byte) bool {
	for path := range paths {
		if o.plain[path] != nil {
			return true
		}
	}
	return false
}

// listings reads the gitswarm.yaml files that can apply to a directory, and reports whether one is
// edited. It must be called before any other file is read.
func (o *overlay) listings(dir string) (contents map[string][]byte, edited bool) {
	contents = map[string][]byte{}
	from := files.Confine(o)
	for _, path := range append(gitsync.Listings(strings.Trim(dir, "/")), gitsync.Listings("")...) {
		if data, err := from.Read(path, maxFileSize); err == nil { // discovery reports errors
			contents[path] = data
		}
	}
	return contents, o.readAny(o.edits)
}

// editedFiles shows edited files to stack discovery.
type editedFiles struct {
	gitsync.Files
	contents map[string][]byte
}

// ReadFile implements gitsync.Files.
func (f editedFiles) ReadFile(path string, limit int64) ([]byte, error) {
	if data, ok := f.contents[path]; ok {
		return data, nil
	}
	return f.Files.ReadFile(path, limit)
}

// imageKey is the environment variable to which reduceToImages moves a service's image. Unlike the
// image key, it accepts the stand-ins of unknown variables.
const imageKey = "IMAGE"

// reduceToImages drops the keys of a Compose file that have no influence on images. It returns any
// other file unchanged.
func reduceToImages(data []byte) []byte {
	var file struct {
		Include  any                       `yaml:"include,omitempty"`
		Services map[string]map[string]any `yaml:"services"`
	}
	if yaml.Unmarshal(data, &file) != nil || len(file.Services) == 0 {
		return data
	}
	for _, service := range file.Services {
		maps.DeleteFunc(service, func(key string, _ any) bool {
			return !slices.Contains([]string{"image", "extends", "profiles", "build", "pull_policy"}, key)
		})
		if image, ok := service["image"].(string); ok {
			service["image"], service["environment"] = "unknown", map[string]string{imageKey: withStandIns(image)}
		}
		if build, ok := service["build"].(map[string]any); ok {
			delete(build, "args")
			delete(build, "secrets")
		}
	}
	reduced, err := yaml.Marshal(file)
	if err != nil {
		return data
	}
	return reduced
}
