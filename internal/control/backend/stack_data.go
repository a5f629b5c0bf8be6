package backend

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/control"
)

// StackData backs up and restores all volumes of a stack together.
type StackData interface {
	BackUpStack(ctx context.Context, request control.StackBackupRequest, by string) (control.StackBackup, error)
	RestoreStack(ctx context.Context, request control.StackRestoreRequest, by string) (control.StackRestore, error)
}

// BackUpStack implements StackData.
func (Unsupported) BackUpStack(context.Context, control.StackBackupRequest, string) (control.StackBackup, error) {
	return control.StackBackup{}, ErrUnsupported
}

// RestoreStack implements StackData.
func (Unsupported) RestoreStack(context.Context, control.StackRestoreRequest, string) (control.StackRestore, error) {
	return control.StackRestore{}, ErrUnsupported
}
