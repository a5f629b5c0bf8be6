// Command demopreview demonstrates preview environments in two stories, each with a real Gitea server on
// the local host for the repository, webhooks and comments. It exits 1 if anything unexpected happens.
//
// The story "review" follows pull requests from first commit to merge, with a Gitea runner for the
// workflow in examples/previews. Chromium plays a reviewer. In the story "rehearsal", pull requests
// rehearse the migrations of a Django application on masked copies of its data.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

var (
	only        = flag.String("story", "", "run only one story: review or rehearsal")
	megabytes   = flag.Int("megabytes", 500, "size of the PostgreSQL database in the story rehearsal")
	screenshots = flag.String("screenshots", "", "directory to write the documentation screenshots to (requires Chromium)")
)

// A step prepares a stage, or is played on it.
type step = func(*stage, context.Context) error

// A story runs on a stage of its own.
type story struct {
	setUp []step
	play  step
}

var (
	reviewStory = story{
		setUp: []step{(*stage).pushImages, (*stage).startForge, (*stage).startRunner, (*stage).startProvider, (*stage).startDaemon},
		play:  func(s *stage, ctx context.Context) error { return narrator.InTime(ctx, s.run) },
	}
	rehearsalStory = story{
		setUp: []step{(*stage).pushDjango, (*stage).startForge, (*stage).startDaemon},
		play:  (*stage).rehearseMigrations,
	}
)

func main() {
	flag.Parse()
	narrator.Main("demopreview", func(ctx context.Context, out io.Writer) error {
		stories, known := map[string][]story{
			"": {reviewStory, rehearsalStory}, "review": {reviewStory}, "rehearsal": {rehearsalStory},
		}[*only]
		if !known {
			return fmt.Errorf("there is no story %q: use review or rehearsal", *only)
		}
		for _, story := range stories {
			if err := story.run(ctx, out); err != nil {
				return err
			}
		}
		return nil
	})
}

// run sets up the environment, plays the story and cleans up, even if interrupted.
func (story story) run(ctx context.Context, out io.Writer) (err error) {
	s, err := newStage(ctx, out, *screenshots, story.setUp)
	if err != nil {
		return err
	}
	defer func() {
		s.Say("cleaning up: containers, networks, registry, Gitea")
		err = errors.Join(err, s.cleanup())
	}()
	if err := s.Run(ctx, func(ctx context.Context) error { return story.play(s, ctx) }); err != nil {
		return err
	}
	s.Timeline()
	return nil
}
