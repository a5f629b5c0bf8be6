package imageupdate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/swarm"
)

// writePause is the time between two pull request writes. GitHub asks for one second.
const writePause = time.Second

var errEdited = errors.New("someone else has pushed to the branch")

// base returns the revision whose change makes the pull request stale. With required signatures, that
// is every commit of the branch, because only a fast-forward merge keeps the cluster's signature.
func (p *pass) base() swarm.Revision {
	if p.cluster.Settings.CommitSigners != "" {
		return p.source.Status.Head
	}
	return p.stack.Record.Head.Revision
}

func (p *pass) upToDate(changes []swarm.ImageChange) bool {
	switch {
	case p.proposal.Edited:
		return true
	case len(changes) == 0:
		return p.proposal.Branch == ""
	}
	return p.proposal.Base == p.base() && slices.Equal(p.proposal.Changes, changes)
}

// forge returns a client with the current settings of gitswarm.yaml, or with the recorded ones if
// those were removed.
func (p *pass) forge(ctx context.Context) (*forge.Repository, error) {
	if _, settings, err := p.head(); err == nil && (settings.Forge != "" || settings.Token != "") {
		p.proposal.Forge, p.proposal.Token = settings.Forge, settings.Token
	}
	client, err := p.Sources.Forge(ctx, p.source, p.proposal.Forge, p.proposal.Token)
	if errors.Is(err, forge.ErrUnknown) {
		err = fmt.Errorf("%w under image_updates in gitswarm.yaml", err)
	}
	return client, err
}

// readPullRequest finds out what people did with the pull request.
func (p *pass) readPullRequest(ctx context.Context) error {
	if p.proposal.Branch == "" {
		return nil
	}
	client, err := p.forge(ctx)
	if err != nil {
		return err
	}
	pull, found := forge.Proposal{}, true
	if p.proposal.Number == 0 { // it may have been opened without being recorded
		pull, found, err = client.FindPullRequest(ctx, p.proposal.Branch, p.source.Status.Head.Branch())
	} else if pull, err = client.Proposal(ctx, p.proposal.Number); err != nil && p.deleted(ctx, client) {
		err = nil // counts as closed
	}
	if err != nil || !found {
		return err
	}
	p.schedule.forgeDue = time.Now().Add(forgeInterval)
	switch {
	case pull.Open:
		p.proposal.Number, p.proposal.URL, p.proposal.Closing = pull.Number, pull.URL, false
		p.proposal.Edited = pull.Commit != "" && !slices.Contains(p.proposal.Commits, pull.Commit)
		return nil
	case pull.Merged, p.proposal.Closing:
		return p.forget(ctx, "")
	}
	p.stack.Decline(p.proposal.Changes)
	return p.forget(ctx, fmt.Sprintf("pull request %d was closed; its image versions will not be proposed again", p.proposal.Number))
}

// deleted reports whether the pull request no longer exists. A token without access gets a 404 too,
// but cannot list pull requests.
func (p *pass) deleted(ctx context.Context, client *forge.Repository) bool {
	if _, open, err := client.FindPullRequest(ctx, p.proposal.Branch, p.source.Status.Head.Branch()); open || err != nil {
		return false
	}
	pull, err := client.PullRequest(ctx, p.proposal.Number)
	return err == nil && pull == forge.PullRequest{Number: p.proposal.Number}
}

// publishPullRequest replaces the commit on the proposal's branch, and opens or edits its pull request.
func (p *pass) publishPullRequest(ctx context.Context, changes []swarm.ImageChange) error {
	update, err := p.prepare(ctx, changes)
	if err != nil {
		return err
	}
	client, err := p.forge(ctx)
	if err != nil {
		return err
	}
	if err = p.pushBranch(ctx, update); errors.Is(err, errEdited) {
		p.proposal.Edited = true
		return nil
	} else if err != nil {
		return err
	}
	p.proposal.Changes = changes

	title, body, verb := versions.Title(p.name, changes), p.description(ctx, update), "updated"
	if p.proposal.Number != 0 {
		err = client.EditPullRequest(ctx, p.proposal.Number, title, body)
	} else {
		var pull forge.Proposal
		pull, err = client.OpenPullRequest(ctx, forge.Proposal{Head: p.proposal.Branch, Base: p.source.Status.Head.Branch(), Title: title, Body: body})
		p.proposal.Number, p.proposal.URL, verb = pull.Number, pull.URL, "opened"
	}
	if err != nil {
		return err
	}
	p.proposal.Base = p.base()
	if err := p.save(ctx, fmt.Sprintf("%s pull request %d (%s)", verb, p.proposal.Number, title)); err != nil {
		return err
	}
	return errors.Join(p.Sources.Sync(ctx, p.source.ID), sleep.For(ctx, writePause))
}

// pushBranch records the commit and then pushes it, unless the branch has a commit of someone else.
func (p *pass) pushBranch(ctx context.Context, update update) error {
	branch := p.proposal.Branch
	if branch == "" { // never reused, so it cannot collide with another cluster's or with one that a person kept
		branch = fmt.Sprintf("gitswarm/update-%s-%.6s", p.name, strings.ToLower(rand.Text()))
	}
	return p.push(ctx, gitsync.Push{Branch: branch, Commit: update.commit, Allow: func(tip string) error {
		if err := p.ownsBranch(tip); err != nil {
			return err
		}
		p.proposal.Stack, p.proposal.Branch, p.proposal.Base = p.name, branch, ""
		p.proposal.Commits = []string{update.commit.ID}
		if tip != "" {
			p.proposal.Commits = append(p.proposal.Commits, tip)
		}
		return p.save(ctx, "")
	}})
}

func (p *pass) ownsBranch(tip string) error {
	if tip != "" && !slices.Contains(p.proposal.Commits, tip) {
		return errEdited
	}
	return nil
}

// description includes the plan, unless the source posts plans as comments anyway.
func (p *pass) description(ctx context.Context, update update) string {
	text := versions.Description(p.proposal.Changes, update.others)
	if update.settings.Comments {
		return text
	}
	plan, err := p.Sources.Plan(ctx, p.source.ID, p.name, p.proposal.Branch)
	if err != nil {
		p.Log.Warn("failed to plan image update", "stack", p.name, "err", err)
		plan = "The plan is not available. Run `gitswarm plan " + p.proposal.Branch + "`.\n"
	}
	return text + "\n" + plan
}

// closePullRequest withdraws a pull request that has nothing left to propose.
func (p *pass) closePullRequest(ctx context.Context) error {
	number := p.proposal.Number
	if number == 0 {
		return p.forget(ctx, "")
	}
	client, err := p.forge(ctx)
	if err != nil {
		return err
	}
	p.proposal.Closing = true
	if err := p.save(ctx, ""); err != nil {
		return err
	}
	if err := client.ClosePullRequest(ctx, number); err != nil {
		return err
	}
	return p.forget(ctx, fmt.Sprintf("closed pull request %d, because its image updates are obsolete", number))
}

// forget deletes the proposal, and its branch if that has only the cluster's commit. A branch that
// cannot be deleted must not block later updates.
func (p *pass) forget(ctx context.Context, event string) error {
	if err := p.push(ctx, gitsync.Push{Branch: p.proposal.Branch, Allow: p.ownsBranch}); err != nil && !errors.Is(err, errEdited) {
		p.Log.Warn("failed to delete the branch of an image update", "stack", p.name, "branch", p.proposal.Branch, "err", err)
	}
	p.proposal = swarm.UpdateProposal{}
	return p.save(ctx, event)
}
