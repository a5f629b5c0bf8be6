package main

import (
	"context"
	"encoding/json"
	"io"
	"sync"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

// parent is the connection to the node that started the builder.
type parent struct {
	in *json.Decoder

	mu      sync.Mutex
	out     *json.Encoder
	replies map[int]chan buildproto.ImageReply
}

func newParent(in io.Reader, out io.Writer) *parent {
	return &parent{in: json.NewDecoder(in), out: json.NewEncoder(out), replies: map[int]chan buildproto.ImageReply{}}
}

func (p *parent) send(m buildproto.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.out.Encode(m) // a parent that is gone also closes the input
}

// readReplies returns when the parent closes the input.
func (p *parent) readReplies() {
	for {
		var reply buildproto.ImageReply
		if p.in.Decode(&reply) != nil {
			return
		}
		p.mu.Lock()
		select {
		case p.replies[reply.ID] <- reply:
		default:
		}
		p.mu.Unlock()
	}
}

func (p *parent) requestImage(ctx context.Context, reference, platform string) (buildproto.Image, error) {
	replies := make(chan buildproto.ImageReply, 1)
	p.mu.Lock()
	id := len(p.replies) + 1
	p.replies[id] = replies
	p.mu.Unlock()
	p.send(buildproto.Message{Image: &buildproto.ImageRequest{ID: id, Reference: reference, Platform: platform}})
	select {
	case reply := <-replies:
		if reply.Error != "" {
			return reply.Image, fail(buildproto.NoImage, "image %s: %s", reference, reply.Error)
		}
		return reply.Image, nil
	case <-ctx.Done():
		return buildproto.Image{}, context.Cause(ctx)
	}
}
