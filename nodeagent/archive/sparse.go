package archive

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// recordHoles is the PAX record that lists a sparse file's holes as byte ranges: "from-to,from-to".
// Other tar implementations ignore it and extract zeros.
const recordHoles = "GITSWARM.holes"

// A hole is an unallocated range of a sparse file.
type hole struct{ from, to int64 }

const (
	maxHoles    = 2000     // per file; the largest holes are kept
	minHoleSize = 64 << 10 // bytes; smaller holes are just as fast to copy
)

// findHoles returns the holes in file. They begin at a multiple of blockSize, and end at one or at
// the end of the file.
func findHoles(file *os.File, size int64) ([]hole, error) {
	var holes []hole
	for at := int64(0); at < size; {
		begin, end, err := tree.NextData(file, at)
		if errors.Is(err, io.EOF) { // the hole extends to the end of the file
			begin, end = size, size
		} else if err != nil {
			return nil, fmt.Errorf("find holes: %w", err)
		}
		h := hole{(at + blockSize - 1) / blockSize * blockSize, begin / blockSize * blockSize}
		if begin >= size {
			h.to = size
		}
		if h.from < h.to {
			holes = append(holes, h)
		}
		at = end
	}
	return holes, nil
}

// largestHoles returns the holes that are worth listing in recordHoles. It modifies its argument.
func largestHoles(holes []hole) []hole {
	for minSize := int64(minHoleSize); ; minSize *= 2 {
		holes = slices.DeleteFunc(holes, func(h hole) bool { return h.to-h.from < minSize })
		if len(holes) <= maxHoles {
			return holes
		}
	}
}

func formatHoles(holes []hole) string {
	parts := make([]string, len(holes))
	for i, h := range holes {
		parts[i] = fmt.Sprintf("%d-%d", h.from, h.to)
	}
	return strings.Join(parts, ",")
}

// parseHoles parses the output of formatHoles. The holes must be in order, must not overlap and
// must not extend past the end of the file.
func parseHoles(text string, size int64) ([]hole, error) {
	var holes []hole
	if text == "" {
		return nil, nil
	}
	last := int64(0)
	for part := range strings.SplitSeq(text, ",") {
		first, second, _ := strings.Cut(part, "-")
		from, err := strconv.ParseInt(first, 10, 64)
		to, err2 := strconv.ParseInt(second, 10, 64)
		if err != nil || err2 != nil || from < last || to <= from || to > size {
			return nil, fmt.Errorf("invalid hole %q in a file of %d bytes", part, size)
		}
		holes, last = append(holes, hole{from, to}), to
	}
	return holes, nil
}
