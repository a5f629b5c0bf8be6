package supervisor

// Restart replaces the running process as an upgrade does: a new one takes over the sockets, and the
// old one finishes serving its clients. Without a running process it does nothing.
func (k *Keeper) Restart() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.now == nil || k.table == nil {
		return nil
	}
	k.former, k.now = append(k.former, k.now), nil
	return k.serve()
}
