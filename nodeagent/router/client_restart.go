package router

// Restart gracefully replaces the router process. Each open connection is closed after its next
// response, so that its client reconnects.
func (c *Client) Restart() error { return c.keeper.Restart() }
