package dispatcher

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/wire"
)

func TestBuildEndsWhileTheNodeDoesNotReadItsFiles(t *testing.T) {
	endless := func(w io.Writer) (err error) {
		for err == nil {
			_, err = w.Write(make([]byte, 1<<20))
		}
		return err
	}
	for want, c := range map[string]struct {
		files func(io.Writer) error
		frame wire.UpFrame
	}{
		"disk is full":             {endless, wire.UpFrame{Build: &wire.BuildOutput{Failure: &buildproto.Failure{Message: "disk is full"}}}},
		"gitswarm cluster upgrade": {endless, wire.UpFrame{}},
		"context canceled":         {endless, wire.UpFrame{Build: &wire.BuildOutput{Log: &buildproto.Log{}}}},
		"object not found":         {func(io.Writer) error { return errors.New("object not found") }, wire.UpFrame{Build: &wire.BuildOutput{}}},
	} {
		t.Run(want, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				m := newManager(t)
				p := m.join("n1", wire.Held{})
				go func() {
					_, up := p.attach()
					_ = up.Send(&c.frame)
				}()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				_, err := m.dispatcher.Build(ctx, "n1", wire.BuildRequest{}, BuildHandler{Files: c.files, Log: func(buildproto.Log) { cancel() }})
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}
