package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
)

// Limits on a conversation with a server.
const (
	maxAdvertised = 64 << 20 // bytes of the list of branches
	dialTimeout   = 10 * time.Second
	stallTimeout  = time.Minute // without a byte
	syncTimeout   = 30 * time.Minute
)

// session is one conversation with git-upload-pack, in git's protocol version 0.
type session interface {
	// refs asks which branches there are.
	refs() (*packp.AdvRefs, error)
	// ask sends the request and returns the answer, unread. It is called once, after refs.
	ask(request []byte) (io.ReadCloser, error)
	close()
}

// A wish is what a fetch asks for.
type wish struct {
	wants  []plumbing.Hash
	depth  packp.DepthCommits // of the wanted commits' history; 0 if files are wanted
	haves  []plumbing.Hash    // commits that are kept, without their history
	filter packp.Filter       // optional: what to leave out
}

// fetchRequest encodes a wish, as far as the server supports it.
func fetchRequest(adv *packp.AdvRefs, w wish) (*packp.UploadPackRequest, []byte, error) {
	request := packp.NewUploadPackRequest()
	request.Wants, request.Haves, request.Filter = slices.Clone(w.wants), slices.Clone(w.haves), w.filter // encoding sorts them
	chosen := []capability.Capability{capability.OFSDelta, capability.NoProgress}
	if adv.Capabilities.Supports(capability.Shallow) && w.depth > 0 {
		request.Depth, request.Shallows = w.depth, slices.Clone(w.haves)
		chosen = append(chosen, capability.Shallow)
	}
	if w.filter != "" {
		chosen = append(chosen, capability.Filter)
	}
	for _, c := range chosen {
		if adv.Capabilities.Supports(c) {
			if err := request.Capabilities.Set(c); err != nil {
				return nil, nil, err
			}
		}
	}
	if err := setCapabilities(request.Capabilities, adv.Capabilities, len(w.haves) == 0); err != nil {
		return nil, nil, err
	}
	text, err := encodeRequest(request)
	return request, text, err
}

// requestPack sends a wish, and passes the server's pack to use.
func requestPack(with session, adv *packp.AdvRefs, w wish, use func(io.Reader) error) error {
	request, text, err := fetchRequest(adv, w)
	if err != nil {
		return err
	}
	answer, err := with.ask(text)
	if err != nil {
		return err
	}
	defer answer.Close()
	pack, err := packIn(answer, request)
	if err != nil {
		return err
	}
	return use(pack)
}

func encodeRequest(request *packp.UploadPackRequest) ([]byte, error) {
	var b bytes.Buffer
	if err := request.UploadRequest.Encode(&b); err != nil {
		return nil, err
	}
	if err := request.UploadHaves.Encode(&b, false); err != nil {
		return nil, err
	}
	if err := pktline.NewEncoder(&b).EncodeString("done\n"); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// setCapabilities chooses the side band. Some servers answer only those who
// speak multi_ack, whose answers differ from plain ones only where something
// is had already.
func setCapabilities(chosen, offered *capability.List, nothingHad bool) error {
	var errs []error
	if offered.Supports(capability.Sideband64k) {
		errs = append(errs, chosen.Set(capability.Sideband64k))
	} else if offered.Supports(capability.Sideband) {
		errs = append(errs, chosen.Set(capability.Sideband))
	}
	if nothingHad && offered.Supports(capability.MultiACK) {
		errs = append(errs, chosen.Set(capability.MultiACK))
	}
	if !nothingHad && offered.Supports(capability.ThinPack) {
		errs = append(errs, chosen.Set(capability.ThinPack)) // without it git sends all files of the commit
	}
	if offered.Supports(capability.Agent) {
		errs = append(errs, chosen.Set(capability.Agent, "gitswarm"))
	}
	return errors.Join(errs...)
}

var errNotSent = errors.New("the server refused to send the commit")

// denied marks the answer that a repository does not exist, or may not be read.
type denied struct{ error }

func (d denied) Unwrap() error { return d.error }

// packIn finds the pack in an answer.
func packIn(answer io.ReadCloser, request *packp.UploadPackRequest) (io.Reader, error) {
	response := packp.NewUploadPackResponse(request)
	if err := response.Decode(answer); err != nil {
		return nil, fmt.Errorf("%w: %s", errNotSent, plain(err.Error(), 300))
	}
	switch {
	case request.Capabilities.Supports(capability.Sideband64k):
		return sideband.NewDemuxer(sideband.Sideband64k, response), nil
	case request.Capabilities.Supports(capability.Sideband):
		return sideband.NewDemuxer(sideband.Sideband, response), nil
	}
	return response, nil
}

// errStalled is the cause of a conversation's end when nothing came any more.
var errStalled = fmt.Errorf("the server sent nothing for %s", stallTimeout)

// liveReader ends its context when a Read waits longer than stallTimeout.
type liveReader struct {
	io.Reader
	timer *time.Timer
}

func keepLive(r io.Reader, cancel context.CancelCauseFunc) *liveReader {
	return &liveReader{Reader: r, timer: time.AfterFunc(stallTimeout, func() { cancel(errStalled) })}
}

func (r *liveReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil {
		r.timer.Stop()
	} else {
		r.timer.Reset(stallTimeout)
	}
	return n, err
}

func (r *liveReader) stop() { r.timer.Stop() }
