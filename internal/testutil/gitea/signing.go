package gitea

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TrustSigningKey restarts the server so that it accepts commit signatures of a public SSH key.
func (s *Server) TrustSigningKey(ctx context.Context, key string) error {
	text, err := os.ReadFile(s.settings())
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.settings(), fmt.Appendf(text, "\n[repository.signing]\nTRUSTED_SSH_KEYS = %s\n", key), 0o600); err != nil {
		return err
	}
	s.cmd.Process.Kill()
	s.cmd.Wait()
	next := s.command(context.Background(), s.cmd.Path, "web") // stopped by Close
	next.Stdout, next.Stderr = s.log, s.log
	if err := next.Start(); err != nil {
		return fmt.Errorf("restart gitea: %w", err)
	}
	s.cmd = next
	return lab.Poll(ctx, time.Minute, "gitea responds", func() bool { return s.Call(ctx, http.MethodGet, "/version", nil, nil) == nil })
}
