package nodeagent

// Redescribe has the agent send the node's description soon, if it has changed.
func (a *Agent) Redescribe() { poke(a.rekey) }
