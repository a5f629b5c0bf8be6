package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/net/websocket"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// socket is a WebSocket connection through one node.
type socket struct {
	*websocket.Conn
	host *lab.Host
}

const (
	messageInterval = 250 * time.Millisecond
	echoTimeout     = 40 * time.Second // long enough to outlast the partition
	socketURL       = "wss://" + chat + "/socket"
)

func (l *load) openSocket(ctx context.Context, h *lab.Host) (*socket, error) {
	c, err := l.connect(ctx, h, chat, l.tls)
	if err != nil {
		return nil, err
	}
	config, err := websocket.NewConfig(socketURL, "https://"+chat)
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	_ = c.SetDeadline(time.Now().Add(responseTimeout))
	s, err := websocket.NewClient(config, c)
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &socket{s, h}, nil
}

// sendMessages periodically sends a message and checks the echo until ctx is done. A closed
// WebSocket always counts as a failure, even during the partition.
func (l *load) sendMessages(ctx context.Context, s *socket) {
	defer s.Close()
	for i := 0; sleep.For(ctx, messageInterval) == nil; i++ {
		start := time.Now()
		_ = s.SetDeadline(start.Add(echoTimeout))
		sent, received := fmt.Sprintf("message %d", i), ""
		err := websocket.Message.Send(s.Conn, sent)
		if err == nil {
			err = websocket.Message.Receive(s.Conn, &received)
		}
		if err == nil && received != sent {
			err = fmt.Errorf("sent %q, received %q", sent, received)
		}
		if err != nil {
			l.mu.Lock()
			l.failed = append(l.failed, fmt.Errorf("WebSocket through %s closed after %d messages: %w", s.host.Name, i, err))
			l.mu.Unlock()
			return
		}
	}
}
