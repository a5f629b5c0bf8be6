package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxPushReport limits the server's response to a push, including the output of hooks.
const maxPushReport = 1 << 20

// ErrBranchMoved means that the parent of a new commit is no longer the head of its branch.
var ErrBranchMoved = errors.New("the branch has newer commits")

// Push is an update of one branch.
type Push struct {
	Branch string
	Commit *NewCommit // nil deletes the branch

	// Allow gets the commit that the branch points to, or "" if it does not exist, and returns nil to
	// replace it. The server rejects the push if the branch moves afterwards. Without Allow, only a
	// fast-forward is possible.
	Allow func(tip string) error
}

// service returns the program that a session talks to.
func (l location) service() string {
	if l.push {
		return "git-receive-pack"
	}
	return "git-upload-pack"
}

// Push updates a branch of a source's repository over HTTP or SSH. It writes no objects to disk.
func (s *Syncer) Push(ctx context.Context, source swarm.Source, credential swarm.Credential, push Push) (err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer func() {
		if err != nil {
			err = fmt.Errorf("push to source %s: %w", source.ID, explain(err))
		}
	}()
	defer recovered(&err)

	where, err := parseURL(source.URL)
	if err = errors.Join(err, checkBranch(push.Branch)); err != nil {
		return err
	}
	if where.scheme == schemeLocal {
		return errors.New("the repository is a local path: use an HTTP or SSH URL")
	}
	where.push = true
	to := newRemote(s, source, where, credential)
	defer to.close()
	with, err := to.dial(ctx)
	if err != nil {
		return err
	}
	defer with.close()
	adv, err := with.refs()
	if err != nil {
		return err
	}
	tip := adv.References["refs/heads/"+push.Branch]
	if err := push.check(adv, tip); err != nil || push.Commit == nil && tip.IsZero() {
		return err
	}
	return push.send(with, tip, adv.Capabilities.Supports(capability.Sideband64k))
}

func (p Push) check(adv *packp.AdvRefs, tip plumbing.Hash) error {
	if p.Commit != nil {
		parent := p.Commit.parent
		switch head, exists := adv.References["refs/heads/"+parent.Branch()]; {
		case !exists:
			return fmt.Errorf("%s is not a branch: make the source track a branch", parent.Branch())
		case head.String() != parent.Commit():
			return ErrBranchMoved
		case p.Allow == nil && tip == head:
			return nil
		}
	}
	switch {
	case p.Allow == nil:
		return fmt.Errorf("the update of %s is not a fast-forward", p.Branch)
	case tip.IsZero():
		return p.Allow("")
	}
	return p.Allow(tip.String())
}

// send writes the command and the pack, and reads the report; see gitprotocol-pack(5).
func (p Push) send(with session, tip plumbing.Hash, multiplexed bool) error {
	commit, capabilities := p.Commit, "report-status"
	if commit == nil {
		commit = &NewCommit{ID: plumbing.ZeroHash.String()}
	}
	if multiplexed {
		capabilities += " side-band-64k"
	}
	var request bytes.Buffer
	command := fmt.Sprintf("%s %s refs/heads/%s\x00 %s", tip, commit.ID, p.Branch, capabilities)
	if err := pktline.NewEncoder(&request).EncodeString(command, pktline.FlushString); err != nil {
		return err
	}
	response, err := with.ask(append(request.Bytes(), commit.pack...))
	if err != nil {
		return err
	}
	defer response.Close()

	body, hooks := io.LimitReader(response, maxPushReport), &tail{}
	if multiplexed {
		demuxer := sideband.NewDemuxer(sideband.Sideband64k, body)
		demuxer.Progress, body = hooks, demuxer
	}
	report := packp.NewReportStatus()
	if err = report.Decode(body); err == nil {
		err = report.Error()
	}
	// The post-receive hook runs after the report. Gitea learns of a new branch from it.
	_, _ = io.Copy(io.Discard, body)
	if err != nil {
		return fmt.Errorf("the server rejected the push: %s", plain(err.Error()+" "+hooks.String(), 500))
	}
	return nil
}
