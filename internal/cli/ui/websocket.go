package ui

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// relayUpgrade completes a WebSocket handshake that the daemon has accepted, and then copies data in
// both directions until either side disconnects.
func relayUpgrade(ctx context.Context, w http.ResponseWriter, header http.Header, daemon io.ReadWriteCloser) {
	browser, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		writeError(w, fmt.Errorf("upgrade connection: %w", err))
		return
	}
	defer browser.Close()
	defer context.AfterFunc(ctx, func() { daemon.Close() })()
	fmt.Fprintf(browser, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\nSec-WebSocket-Accept: %s\r\n\r\n",
		header.Get("Upgrade"), header.Get("Sec-WebSocket-Accept"))
	go func() { // ends when the browser's connection is closed
		_, _ = io.Copy(daemon, buffered)
		daemon.Close()
	}()
	_, _ = io.Copy(browser, daemon) // an error means that one side disconnected
}
