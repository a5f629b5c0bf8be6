package nodeagent

// setFloatingIP passes the assignment on after a network update, so that the node takes the address only
// when its routes and published ports are in place. updateErr is the result of that update.
func (a *Agent) setFloatingIP(updateErr error) {
	if a.config.FloatingIP == nil {
		return
	}
	a.mu.Lock()
	assigned := a.held.Assignment.FloatingIPs
	a.mu.Unlock()
	problem := ""
	if a.served.get().Reason != "" || updateErr != nil && a.config.Rebooted && a.served.routed == nil {
		problem = "its routes or published ports are not up to date"
	}
	a.config.FloatingIP(assigned, a.hostPorts.get(), problem)
}
