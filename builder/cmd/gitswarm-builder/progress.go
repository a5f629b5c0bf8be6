package main

import (
	"bytes"
	"strings"

	"github.com/moby/buildkit/client"
	"github.com/opencontainers/go-digest"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

const (
	maxLineBytes = 16 << 10
	maxNameBytes = 300
)

// progress translates BuildKit's status stream into Step and Log messages.
type progress struct {
	parent  *parent
	aliases map[string]string // see baseImages
	steps   map[digest.Digest]*step
}

type step struct {
	buildproto.Step
	partial  []byte // output after the last newline
	lastLine string
}

func newProgress(p *parent) *progress { return &progress{parent: p, steps: map[digest.Digest]*step{}} }

func (p *progress) warn(text string) {
	p.parent.send(buildproto.Message{Log: &buildproto.Log{Text: "warning: " + shorten(text, maxLineBytes) + "\n"}})
}

func (p *progress) update(status *client.SolveStatus) {
	for _, v := range status.Vertexes {
		if v.Started == nil || strings.HasPrefix(v.Name, "[internal]") || p.steps[v.Digest] != nil {
			continue
		}
		s := &step{Step: buildproto.Step{ID: len(p.steps) + 1, Name: p.name(v)}}
		if p.steps[v.Digest] = s; !v.Cached {
			p.report(s, buildproto.Running)
		}
	}
	for _, log := range status.Logs {
		if s := p.steps[log.Vertex]; s != nil {
			p.log(s, log.Data)
		}
	}
	for _, v := range status.Vertexes {
		if s := p.steps[v.Digest]; s != nil && v.Started != nil && v.Completed != nil {
			p.complete(s, v)
		}
	}
	for _, warning := range status.Warnings {
		p.warn(string(warning.Short))
	}
}

func (p *progress) name(v *client.Vertex) string {
	name := strings.Join(strings.Fields(v.Name), " ")
	if len(v.Inputs) == 0 {
		name, _, _ = strings.Cut(name, "@sha256:") // baseImage.digest means nothing to users
	}
	for alias, text := range p.aliases {
		name = strings.ReplaceAll(name, alias, text)
	}
	return shorten(name, maxNameBytes)
}

func (p *progress) complete(s *step, v *client.Vertex) {
	if len(s.partial) > 0 {
		p.log(s, []byte("\n"))
	}
	s.Duration = v.Completed.Sub(*v.Started)
	switch {
	case v.Error != "":
		p.report(s, buildproto.Failed)
	case s.State == buildproto.Done: // BuildKit completes a source once for its key and once for its files
	case v.Cached:
		p.report(s, buildproto.Cached)
	default:
		p.report(s, buildproto.Done)
	}
}

func (p *progress) report(s *step, state buildproto.StepState) {
	if s.State != state {
		s.State = state
		p.parent.send(buildproto.Message{Step: &s.Step})
	}
}

func (p *progress) log(s *step, data []byte) {
	s.partial = append(s.partial, data...)
	end := bytes.LastIndexByte(s.partial, '\n') + 1
	if len(s.partial)-end > maxLineBytes {
		s.partial = append(s.partial, '\n')
		end = len(s.partial)
	}
	if end == 0 {
		return
	}
	text := string(s.partial[:end])
	s.partial = s.partial[end:]
	p.parent.send(buildproto.Message{Log: &buildproto.Log{Step: s.ID, Text: text}})
	if text = strings.TrimSpace(text); text != "" {
		s.lastLine = shorten(text[strings.LastIndexAny(text, "\r\n")+1:], maxNameBytes)
	}
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}
