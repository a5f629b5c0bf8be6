package daemon

import "github.com/gitswarm/gitswarm/internal/util/shorten"

const maxManagerError = 300 // bytes

// managerError returns why this node's manager failed to start, or "". The agent reports it through
// the other managers.
func (d *daemon) managerError() string {
	if err := d.whyStuck(); err != nil {
		return shorten.Bytes(err.Error(), maxManagerError)
	}
	return ""
}
