//go:build !linux

package compose

// alive reports false: without a sandbox, a child exits as soon as it starts.
func (c *child) alive() bool { return false }
