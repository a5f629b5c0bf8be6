package volumes

// syncer returns nil for Agents that cannot sync. Agents is released and cannot gain the methods; package
// manager checks at compile time that the dispatcher has them.
func (m *Mover) syncer() Syncer {
	syncer, _ := m.Agents.(Syncer)
	return syncer
}
