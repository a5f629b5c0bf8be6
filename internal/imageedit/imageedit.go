// Package imageedit changes the images of services in a repository's files, and leaves every other
// byte as it is. It does not write files or commits.
//
// An image can be assembled from overrides, includes, anchors and variables. Instead of repeating
// those rules, the editor lists the places where the old text occurs, changes one at a time, and
// asks the real Compose loader whether the service now has the new image.
package imageedit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/swarm"
)

// Reasons why an image cannot be changed.
var (
	ErrEncrypted   = errors.New("encrypted files cannot be edited")
	ErrNotEditable = errors.New("the image cannot be edited")
	ErrStored      = errors.New("the image comes from the stored variable")
	ErrConflict    = errors.New("conflicting images")
)

// Target is a service and the image that it should have.
type Target struct {
	Stack   swarm.StackName
	Service string
	Image   string // the whole reference, as it is to be written
}

// Change describes a service that an edit affects.
type Change struct {
	Environment string          `json:"environment,omitempty"`
	Stack       swarm.StackName `json:"stack"`
	Service     string          `json:"service"`
	Old         string          `json:"old"`
	New         string          `json:"new"`            // equal to Old if only other settings change
	File        string          `json:"file,omitempty"` // empty if the edit was made for another service
	Line        int             `json:"line,omitempty"`
}

// Result is a verified edit.
type Result struct {
	Files   map[string][]byte // new contents by path, with symlinks resolved; empty if nothing changes
	Changes []Change          // the targets that had another image
	Others  []Change          // other services that change, in any stack or environment
}

// Editor edits the files of one commit. It is not safe for concurrent use.
type Editor struct {
	Files     gitsync.Files  // required
	Tree      compose.Tree   // required; the same files, optionally as a compose.Opener
	Search    gitsync.Search // selects the targets' stacks
	Limits    compose.Limits // optional
	InProcess bool           // see compose.Probe

	// Stored returns the variables that the cluster stores for a stack, with envfile.StandIn in place
	// of each secret value. Optional.
	Stored func(environment string, stack swarm.StackName) map[string]string

	probe    compose.Probe
	found    map[string][]gitsync.Found // before any edit, by environment
	original map[stackKey]*stack        // before any edit
}

// Close releases the Compose loader.
func (e *Editor) Close() { e.probe.Close() }

// Set returns the edit that gives the targets their images. Each call starts from the unedited files.
func (e *Editor) Set(ctx context.Context, targets []Target) (Result, error) {
	if e.original == nil {
		e.probe = compose.Probe{Limits: e.Limits, InProcess: e.InProcess}
		e.found, e.original = map[string][]gitsync.Found{}, map[stackKey]*stack{}
	}
	var result Result
	var err error
	for _, target := range targets {
		if err := e.set(ctx, &result, target); err != nil {
			return Result{}, fmt.Errorf("%s/%s: %w", target.Stack, target.Service, err)
		}
	}
	for _, target := range targets {
		final, err := e.loadTarget(ctx, result.Files, target)
		if err != nil {
			return Result{}, err
		}
		if image := final.image(target.Service); image != target.Image {
			return Result{}, fmt.Errorf("%s/%s: %w: it shares its definition with a service that is set to %s; "+
				"use the same version for both, or define the images separately", target.Stack, target.Service, ErrConflict, image)
		}
	}
	if len(result.Files) > 0 {
		result.Others, err = e.sideEffects(ctx, result.Files, targets)
	}
	return result, err
}

// set adds the edit for one target to result.
func (e *Editor) set(ctx context.Context, result *Result, target Target) error {
	if _, err := reference.ParseNormalizedNamed(target.Image); err != nil {
		return fmt.Errorf("invalid image reference %q (%w); use [REGISTRY/]NAME[:TAG][@sha256:DIGEST]", target.Image, err)
	}
	original, err := e.loadTarget(ctx, nil, target)
	if err != nil {
		return err
	}
	if err := original.checkKnown(target.Service); err != nil {
		return err
	}
	change := Change{
		Environment: e.Search.Environment, Stack: target.Stack, Service: target.Service,
		Old: original.image(target.Service), New: target.Image,
	}
	if change.Old == change.New {
		return nil
	}
	current, err := e.loadTarget(ctx, result.Files, target)
	if err != nil {
		return err
	}
	for _, steps := range strategies(current.image(target.Service), target.Image) {
		edited, at, err := e.applySteps(ctx, current, target, steps)
		if errors.Is(err, ErrNotEditable) {
			continue
		}
		if err != nil {
			return err
		}
		change.File, change.Line = at.file, at.line
		result.Files, result.Changes = edited.tree.edits, append(result.Changes, change)
		return nil
	}
	if err := e.explainOverride(ctx, current, target); err != nil {
		return err
	}
	return original.explainFailure(target.Service)
}

// applySteps gives the target each of the images in turn, and returns the last replacement.
func (e *Editor) applySteps(ctx context.Context, s *stack, target Target, images []string) (_ *stack, at replacement, err error) {
	for _, target.Image = range images {
		if s.image(target.Service) == target.Image {
			continue
		}
		if s, at, err = e.replace(ctx, s, target); err != nil {
			return nil, at, err
		}
	}
	return s, at, nil
}

// replace finds the one replacement that gives the target its image.
func (e *Editor) replace(ctx context.Context, s *stack, target Target) (*stack, replacement, error) {
	for _, candidate := range s.candidates(target) {
		edits := map[string][]byte{}
		maps.Copy(edits, s.tree.edits)
		edits[candidate.file] = candidate.apply(s.tree.plain[candidate.file])
		trial, err := e.load(ctx, edits, stackKey{e.Search.Environment, target.Stack})
		if err != nil {
			return nil, candidate, err
		}
		if trial.image(target.Service) == target.Image {
			return trial, candidate, nil
		}
	}
	return nil, replacement{}, ErrNotEditable
}

func (s *stack) explainFailure(service string) error {
	file, line := s.loaded.Place(service, "image")
	if len(s.tree.encrypted) > 0 {
		return fmt.Errorf("%w, and the image may be set in %s; write it in a Compose file that is not encrypted",
			ErrEncrypted, strings.Join(slices.Sorted(maps.Keys(s.tree.encrypted)), " or "))
	}
	return fmt.Errorf("%s:%d: %w: the part that changes is not written in one place; "+
		"write the tag in one piece, in a UTF-8 file, or edit it by hand", file, line, ErrNotEditable)
}
