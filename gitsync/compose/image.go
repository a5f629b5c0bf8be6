package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// images refuses names that no registry can have.
func (l *loading) images(model *types.Project) {
	for _, name := range slices.Sorted(maps.Keys(model.Services)) {
		image := model.Services[name].Image
		if image == "" {
			continue
		}
		if _, err := reference.ParseNormalizedNamed(image); err != nil {
			rule := "services." + name + ".image"
			l.refuse(l.classes.at(rule), rule, name, "%s", impossibleImage(image, err))
		}
	}
}

// needsImage refuses a merged service without an image, which gets another name meanwhile:
// compose-go would name one such service alone.
func (l *loading) needsImage(name string, service map[string]any) {
	if service["image"] != nil || service["build"] != nil || service["provider"] != nil {
		return
	}
	rule := "services." + name + ".image"
	l.refuse(l.classes.at(rule), rule, name, "image is required; add image: NAME")
	service["image"] = "missing"
}

// impossibleImage says what is wrong with an image's name.
func impossibleImage(image string, cause error) string {
	odd := strings.IndexFunc(image, func(c rune) bool { return c > unicode.MaxASCII || c <= ' ' })
	_, withoutScheme, isURL := strings.Cut(image, "://")
	switch {
	case isURL:
		return fmt.Sprintf("%q is a URL; remove the scheme from the image reference: %s", image, withoutScheme)
	case odd >= 0:
		return fmt.Sprintf("%q contains %s, which is not allowed in an image reference; remove it", image, textfile.CharacterName([]rune(image[odd:])[0]))
	}
	return fmt.Sprintf("invalid image reference %q (%v); use [REGISTRY/]NAME[:TAG][@sha256:DIGEST] with a lowercase name", image, cause)
}
