package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/security/redact"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// logRedaction returns a function that hides a stack's credentials in a line of its logs. Operators and admins get
// the line unchanged, because they can read those with exec.
func (s *Server) logRedaction(ctx context.Context) func(swarm.LogLine) (swarm.LogLine, error) {
	if role := access.CallerOf(ctx).Role; role == swarm.UserOperator || role == swarm.UserAdmin {
		return func(line swarm.LogLine) (swarm.LogLine, error) { return line, nil }
	}
	redactors := map[swarm.TaskID]*redact.Redactor{}
	return func(line swarm.LogLine) (_ swarm.LogLine, err error) {
		if _, known := redactors[line.Task]; !known {
			if redactors[line.Task], err = s.redactorFor(ctx, line.Task); err != nil {
				return line, fmt.Errorf("read the secrets to hide in the log of %s: %w", line.Task, err)
			}
		}
		line.Text = []byte(redactors[line.Task].String(string(line.Text)))
		return line, nil
	}
}

// redactorFor knows the credentials of a task's stack in each revision of its history. The task's record may
// be gone, but its ID begins with the name that the stack had.
func (s *Server) redactorFor(ctx context.Context, task swarm.TaskID) (redactor *redact.Redactor, _ error) {
	name := swarm.ServiceID(task).Stack()
	for _, record := range s.View().Stacks() {
		if _, renamed := record.FormerNames[name]; record.Name != name && !renamed {
			continue
		}
		shot, _ := s.snapshotOf(ctx, string(record.Name))
		revisions := []swarm.Rendered{record.Accepted, record.Healthy}
		for _, ended := range record.History {
			revisions = append(revisions, ended.To)
		}
		for _, revision := range slices.Compact(revisions) {
			stack, _ := shot.ContentOf(revision)
			for i := 0; stack != nil && i < len(stack.Services); i++ {
				values, err := s.credentialsOf(ctx, stack.Services[i].Task)
				if err != nil && revision.Content == record.Accepted.Content { // the secrets of an earlier one may have been deleted
					return nil, err
				}
				redactor = redactor.With(values)
			}
		}
	}
	return redactor, nil
}

func (s *Server) credentialsOf(ctx context.Context, spec swarm.TaskSpec) (_ redact.Values, err error) {
	contents := map[swarm.Digest][]byte{}
	for _, file := range spec.Files {
		if redact.IsSecretFile(file) || secretspec.IsRef(file) {
			if contents[file.Content], err = s.Blobs.Get(ctx, file.Content); err != nil {
				return redact.Values{}, err
			}
		}
	}
	if ref, sealed := secretspec.Ref(&spec); sealed {
		spec.Mounts, spec.Files = slices.Clone(spec.Mounts), slices.Clone(spec.Files)
		err = secretspec.Join(&spec, contents[ref])
	}
	return redact.ValuesOf(&spec, contents).Credentials(), err
}
