package gitsync

import (
	"bytes"
	"errors"
	"io"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
)

var errSHA256 = errors.New("the repository uses the sha256 object format, which is not supported: " +
	"copy it into a new SHA-1 repository with `git fast-export --all | git -C NEW fast-import`")

// readAdvertisement reads the refs and capabilities with which a server begins. It reads one line
// at a time, so the rest of the stream stays.
func readAdvertisement(from io.Reader) (*packp.AdvRefs, error) {
	var start tail // the decoder fails at the first object ID, before the capabilities on its line
	adv := packp.NewAdvRefs()
	err := adv.Decode(io.TeeReader(io.LimitReader(from, maxAdvertised), &start))
	if err != nil && bytes.Contains(start.text, []byte(" object-format=sha256")) {
		return nil, errSHA256
	}
	if err != nil {
		return nil, err
	}
	return adv, nil
}
