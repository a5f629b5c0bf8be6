package control

import "errors"

// ErrCorruptBackup means that all of a backup's file was read, and its digest is not the recorded one.
var ErrCorruptBackup = errors.New("corrupt")
