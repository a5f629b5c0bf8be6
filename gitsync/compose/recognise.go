package compose

import (
	"bytes"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// A key at the top of a compose file: of YAML in lines, or of one that is
// written in braces, as JSON is.
var (
	topKey   = lazyregexp.New(`(?m)^["']?(?:services|include)["']?[ \t]*:`)
	inBraces = lazyregexp.New(`[{,\s]["']?(?:services|include)["']?\s*:`)
)

// Recognise reports whether a file looks like a Compose file, whatever its
// name: whether it has services, or includes files that do. It is fast, and
// safe on any bytes; whether the file can be loaded is for Load to say.
func Recognise(data []byte) bool {
	text, err := textfile.Decode(data)
	if err != nil {
		text = data // what is wrong with it is to be told, and not passed over
	}
	return topKey.Match(text) || bytes.HasPrefix(bytes.TrimSpace(text), []byte{'{'}) && inBraces.Match(text)
}
